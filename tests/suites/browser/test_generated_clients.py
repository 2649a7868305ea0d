"""Clients from openapi-generator create a user and a room, list users, and read an error."""

import os
import re
import sys

import pytest
from harness import HTTP, install, run, tool

pytestmark = pytest.mark.restapi

GO = """package main

import ("context"; "fmt"; "os"; api "github.com/GIT_USER_ID/GIT_REPO_ID")

func must[T any](value T, _ any, err error) T { if err != nil { panic(err) }; return value }

func main() {
    config := api.NewConfiguration()
    config.Servers[0].URL = os.Args[1]
    client, call := api.NewAPIClient(config), context.WithValue(context.Background(), api.ContextAccessToken, os.Args[2])
    must(client.UserAPI.UserAdd(call).UserAddInput(*api.NewUserAddInput("ann@localhost", "secret")).Execute())
    input := api.NewRoomCreateInputWithDefaults()
    input.SetRoom("den@rooms.localhost")
    input.SetOwner([]string{"ann@localhost"})
    must(client.RoomAPI.RoomCreate(call).RoomCreateInput(*input).Execute())
    _, _, err := client.UserAPI.UserShow(call, "bob@localhost").Execute()
    fmt.Println(must(client.UserAPI.UserList(call).Domain("localhost").Execute()).Items[0].Account,
        must(client.RoomAPI.RoomGet(call, "den@rooms.localhost").Execute()).Room, err.(*api.GenericOpenAPIError).Model().(api.Problem).Code)
}
"""
PYTHON = """
import sys
import openapi_client as api

client = api.ApiClient(api.Configuration(host=sys.argv[1], access_token=sys.argv[2]))
users, rooms = api.UserApi(client), api.RoomApi(client)
users.user_add(api.UserAddInput(account="ann@localhost", password="secret"))
rooms.room_create(api.RoomCreateInput(room="den@rooms.localhost", owner=["ann@localhost"]))
try:
    users.user_show("bob@localhost")
except api.ApiException as error:
    print(users.user_list("localhost").items[0].account, rooms.room_get("den@rooms.localhost").room, api.Problem.from_json(error.body).code)
"""
TYPESCRIPT = """
import { Configuration, RoomApi, UserApi } from "./index";
declare const process: { argv: string[] };

const config = new Configuration({ basePath: process.argv[2], accessToken: process.argv[3] });
const users = new UserApi(config), rooms = new RoomApi(config), room = "den@rooms.localhost";
(async () => {
    await users.userAdd({ userAddInput: { account: "ann@localhost", password: "secret" } });
    await rooms.roomCreate({ roomCreateInput: { room, owner: ["ann@localhost"] } });
    const problem = await users.userShow({ account: "bob@localhost" }).catch((error) => error.response.json());
    console.log((await users.userList({ domain: "localhost" })).items[0].account, (await rooms.roomGet({ room })).room, problem.code);
})();
"""
# Each generator's needs, program file and source, and the commands that build and run it.
CLIENTS = {
    "go": ("Go", "main/main.go", GO, ["go mod tidy", "go run ./main"]),
    "python": ("Python", "main.py", PYTHON, [f"{sys.executable} -m pip install -qr requirements.txt -t .", f"{sys.executable} main.py"]),
    "typescript-fetch": ("Node.js", "main.ts", TYPESCRIPT, ["npx -y -p typescript@5.9 tsc --strict -t es2020 -m commonjs main.ts", "node main.js"]),
}


@pytest.mark.parametrize("generator", CLIENTS)
def test_a_generated_client_builds_and_makes_calls(server, tmp_path, generator):
    need, file, source, (build, start) = CLIENTS[generator]
    install("Java", need)
    url, client, document = f"{server.console}/api/v1", tmp_path / "client", tmp_path / "openapi.json"
    document.write_bytes(HTTP.open(f"{url}/openapi.json").read())
    only_code = "--global-property=apiTests=false,modelTests=false,apiDocs=false,modelDocs=false"
    run(tool("openapi-generator"), "generate", "-i", document, "-g", generator, "-o", client, only_code)
    assert [it.name for it in client.rglob("*") if re.search(r"(?i)\d|inner", it.name)] == []
    (client / file).parent.mkdir(exist_ok=True)
    (client / file).write_text(source)
    run(*build.split(), cwd=client)
    token = server.ctl("token", "create", "generated", "administrator").split()[-1]
    output = run(*start.split(), url, token, cwd=client, env=os.environ | {"NO_PROXY": "localhost"})
    assert output.split() == ["ann@localhost", "den@rooms.localhost", "account-not-found"]
