"""Follows the single sign-on recipes against a mock that issues tokens in each provider's format."""

import time

import pytest
from mock_provider import MockProvider, encode
from sso import SsoServer, TokenLogin

KEYCLOAK = "https://login.example.com/realms/staff"
OKTA = "https://example.okta.com/oauth2/SERVER_ID"
ENTRA = "https://login.microsoftonline.com/TENANT_ID/v2.0"
GOOGLE = "https://accounts.google.com"

ANN = {"sub": "1", "preferred_username": "ann", "aud": "vesta"}
ACCESS = ANN | {"scope": "openid"}
LOGIN = {"auth_time": 1, "amr": ["pwd"]}
# For each provider: the claims of both tokens, those of the access token, and those of the ID token.
FORMATS = {
    "auth0": ({}, {"aud": ["https://chat.example", "https://login.example/userinfo"], "azp": "vesta"}, {"sid": "s"}),
    "authentik": (LOGIN | {"nonce": "n"}, {"azp": "vesta", "uid": "u" * 40}, {}),
    "cognito": ({"auth_time": 1}, {"token_use": "access", "client_id": "vesta", "aud": None}, {"token_use": "id"}),
    "dex": ({"sub": encode(b"\x0a\x03ann\x12\x04ldap"), "at_hash": "h", "nonce": "n"}, {}, {"c_hash": "h"}),
    "entra": ({"nbf": 1, "ver": "2.0"}, {"scp": "xmpp", "azp": "chat"}, {}),
    "keycloak": ({"azp": "vesta", "nonce": "n", "scope": "openid"}, {"typ": "Bearer"}, {"typ": "ID"}),
    "okta": ({"auth_time": 1}, {"jti": "AT.1", "scp": ["openid"], "cid": "chat"}, {"jti": "ID.1"}),
    "zitadel": ({"aud": ["vesta", "project"], "client_id": "vesta"}, {"jti": "1", "nbf": 1}, LOGIN),
}
# ID tokens that have one mark of an access token.
AMBIGUOUS_ID_TOKENS = {
    "Google's, which an Android app has requested for its server": {"aud": "chat", "azp": "android"},
    "for a client whose id is a URL": {"aud": "https://chat.example"},
    "with a list of audiences": {"aud": ["vesta"], "azp": "vesta", "jti": "1", "nbf": 1},
    "with the client's id": {"azp": "vesta", "client_id": "vesta"},
}


@pytest.fixture
def provider(tmp_path):
    with MockProvider(tmp_path) as running:
        yield running


def is_logged_in(page, server):
    return page.request.get(f"{server.console}/users", max_redirects=0).ok


@pytest.mark.parametrize("introspect", ["false", "true"])
@pytest.mark.extended
def test_only_access_tokens_log_in(tmp_path, provider, introspect):
    def issue(claims, **header):
        token = provider.sign({name: value for name, value in claims.items() if value is not None}, **header)
        provider.introspection[token] = {"active": True, "token_type": "Bearer", "sub": claims["sub"]}
        return token

    with SsoServer(tmp_path, KEYCLOAK, provider.issuer) as server:
        server.set("introspect", introspect)
        server.set("audiences", "vesta,chat,https://chat.example")
        server.assert_refuses(issue(ANN), "set accept_id_tokens")
        assert server.log_in(issue(ANN, typ="at+jwt")) == "success"
        for name, (shared, access, identity) in FORMATS.items():
            claims = ANN | {"preferred_username": name} | shared
            assert server.log_in(issue(claims | access)) == "success", name
            assert server.log_in(issue(claims | identity)) == "not-authorized", name
        tokens = {name: issue(ANN | claims) for name, claims in AMBIGUOUS_ID_TOKENS.items()} | {"JWE": "a.b.c.d.e"}
        provider.introspection["a.b.c.d.e"] = ANN | {"active": True, "token_type": "Bearer", "nonce": "n"}
        assert [name for name, token in tokens.items() if server.log_in(token) != "not-authorized"] == []

        server.ctl("oidc", "configure", "localhost", "--accept-id-tokens", "on")
        assert server.log_in(issue(ANN)) == "success"
        server.assert_refuses(issue(ACCESS | {"typ": "Offline"}), "refresh token")
        server.assert_refuses(issue(ANN, typ="logout+jwt"), "logout token")
        server.assert_refuses(issue(ANN | {"events": {"backchannel-logout": {}}}), "logout token")
        bearer = {"token_type": "Bearer"}
        for label in [bearer | {"token_use": "refresh_token"}, bearer | {"scope": "openid offline_access"}, {}]:
            provider.introspection["opaque"] = ACCESS | {"active": True} | label
            server.assert_refuses("opaque", "refresh token")
        provider.userinfo["opaque"] = ANN
        assert server.log_in("opaque") == "success"


def test_a_bad_key_or_token_is_no_outage(tmp_path, provider):
    provider.keys[0] |= {"n": encode(b"\0" + provider.modulus) + "=", "x5c": "not a list"}
    short = {"kid": "key", "kty": "OKP", "crv": "Ed25519", "x": "AA"}
    provider.keys[:0] = [7, {"kid": "future", "kty": "AKP"}, {"kid": "key", "kty": "RSA", "n": "!"}, short]
    provider.needs_secret_in_body = True
    provider.introspection = {"large": 413, "busy": 429, "a.b.c": ACCESS | {"active": True, "token_type": "Bearer"}}
    with SsoServer(tmp_path, KEYCLOAK, provider.issuer) as server:
        assert server.log_in(provider.sign(ACCESS)) == "success"
        assert '"future"' in server.diagnose(provider.sign(ACCESS))
        server.assert_refuses(provider.sign(ACCESS, alg="EdDSA"), "no key of the provider")
        server.assert_refuses(provider.sign(ACCESS | {"sub": ""}), "no subject")
        outcomes = [server.log_in(token) for token in provider.introspection]
        assert outcomes == ["not-authorized", "temporary-auth-failure", "success"]
        provider.rotate_key()
        assert server.log_in(provider.sign(ACCESS)) == "success"
        server.secret.unlink()
        assert "check client_secret_file" in server.diagnose("a.b.c")


def test_okta(tmp_path, provider, new_page):
    def tokens(name, uid):
        profile = {"sub": uid, "preferred_username": f"{name}@localhost"}
        claims = {"jti": "AT.1", "aud": "api://vesta", "cid": "chat", "scp": ["openid", "profile"]}
        access = provider.sign(claims | {"sub": f"{name}@localhost", "uid": uid, "groups": ["chat-admins"]})
        provider.userinfo[access] = profile
        return profile | LOGIN | {"jti": "ID.1", "aud": "CLIENT_ID"}, access

    with SsoServer(tmp_path, OKTA, provider.issuer) as server:
        page = new_page()
        # Release 0.1.1 linked an account only to the `sub` of its first login, in the console or over XMPP.
        for name, subject in [("ben", "00uben"), ("cleo", "cleo@localhost"), ("dan", "00udan")]:
            claims = {"aud": "api://vesta", "sub": subject, "preferred_username": name}
            assert server.log_in(provider.sign(claims)) == "success"
        assert server.log_in(tokens("dan", "00udan")[1]) == "success"
        for name in ["ann", "ben", "cleo"]:
            identity, access = tokens(name, f"00u{name}")
            assert provider.sign_on(page, server, identity, access).ok, name
            assert is_logged_in(page, server)
            assert server.log_in(access) == "success", name
            successor = tokens(name, "00usuccessor")
            server.assert_refuses(successor[1], "belongs to another subject")
            assert not provider.sign_on(page, server, *successor).ok
        server.ctl("user", "set-provider", "cleo@localhost", "oidc")
        assert server.log_in(successor[1]) == "success"
        for_okta = provider.sign(ACCESS | {"jti": "AT.1", "aud": provider.issuer}, kid="unpublished")
        assert "org authorization server" in server.diagnose(for_okta)
        server.set("accept_id_tokens", "true")
        server.set("subject_claim", "uid")
        assert server.log_in(provider.sign(tokens("ann", "00uann")[0] | {"aud": "api://vesta"})) == "success"


def test_a_namesake_cannot_open_an_account(tmp_path, provider):
    def outcomes(name, *users):
        return [server.log_in(provider.sign(ACCESS | {"preferred_username": name} | user)) for user in users]

    with SsoServer(tmp_path, KEYCLOAK, provider.issuer) as server:
        # At other providers than Entra ID and Okta, these claims need not identify a user.
        shared = {"ann": {"tid": "team", "oid": "organization"}, "ben": {"cid": "customer", "uid": "ben"}}
        results = {name: outcomes(name, claims, claims | {"sub": "2"}) for name, claims in shared.items()}
        server.set("subject_claim", "employee")
        results["cleo"] = outcomes("cleo", {"employee": 1}, {"employee": 2})
        results["dan"] = outcomes("dan", {"employee": "3"}, {})
        assert results == {name: ["success", "not-authorized"] for name in results}
        assert "subject_claim" in server.diagnose(provider.sign(ACCESS))


def test_a_token_with_200_groups_logs_in_without_a_restart(server, provider):
    server.ctl("oidc", "configure", "localhost", "--issuer", provider.issuer, "--client-id", "vesta", "--logins", "on")
    # The connection manager applies a setting after the command has returned.
    deadline = time.monotonic() + 60
    while TokenLogin(server.starttls, "").outcome == "invalid-mechanism" and time.monotonic() < deadline:
        time.sleep(0.2)
    token = provider.sign(ACCESS | {"groups": ["0" * 36] * 200})
    assert TokenLogin(server.starttls, token).outcome == "success"


def test_entra_id(tmp_path, provider, new_page):
    provider.endpoints.remove("introspection")
    ann = {"aud": "CLIENT_ID", "ver": "2.0", "tid": "t", "oid": "o", "sub": "1", "preferred_username": "Ann@localhost"}
    access = ann | {"sub": "2", "scp": "xmpp", "azp": "chat"}
    version_1 = access | {"iss": "https://sts.windows.net/t/", "ver": "1.0", "aud": "api://CLIENT_ID"}
    graph = provider.sign(version_1 | {"aud": "00000003-0000-0000-c000-000000000000"}, nonce="n")
    with SsoServer(tmp_path, ENTRA, provider.issuer) as server:
        assert "api://CLIENT_ID/xmpp" in TokenLogin(server.starttls, "").challenge
        assert provider.sign_on(new_page(), server, ann | {"roles": ["chat-admins"]}, graph).ok
        assert server.log_in(provider.sign(access)) == "success"
        assert "failed" not in server.diagnose(provider.sign(access))
        assert server.log_in(provider.sign(access | {"preferred_username": "O'Neil@localhost"})) == "success"
        server.ctl("user", "show", r"o\27neil@localhost")
        server.assert_refuses(provider.sign(version_1), "requestedAccessTokenVersion")
        server.assert_refuses(graph, "Microsoft Graph")
        assert server.log_in(provider.sign(access | {"groups": ["0" * 36] * 200})) == "success"
        assert "limits.stanza_before_login" in server.diagnose(provider.sign(access | {"groups": ["0" * 36] * 500}))
        server.secret.write_text("wrong")
        assert "check client_id and client_secret" in server.diagnose(graph)


def test_unknown_groups_end_a_role_but_an_outage_does_not(tmp_path, provider, new_page):
    reference = {"_claim_names": {"groups": "src1"}, "_claim_sources": {"src1": {"endpoint": provider.issuer}}}
    provider.userinfo = {"valid": ANN, "busy": 429}
    with SsoServer(tmp_path, KEYCLOAK, provider.issuer) as server:
        first, second = new_page(), new_page()
        for claims, token, cause in [
            (reference, "valid", "too many groups"),
            ({"hasgroups": True}, "valid", "too many groups"),
            ({}, "refused", "UserInfo endpoint has answered 401"),
            ({}, "busy", "unavailable"),
        ]:
            assert provider.sign_on(first, server, ANN | {"groups": ["/chat-admins"]}, "valid").ok
            assert cause in provider.sign_on(second, server, ANN | claims, token).text()
            assert (is_logged_in(first, server), is_logged_in(second, server)) == (token == "busy", False)
            assert ("ann@" in server.ctl("role", "list")) == (token == "busy")
        assert not provider.sign_on(second, server, ANN | {"groups": ["/guests/chat-admins"]}, "valid").ok
        assert not is_logged_in(first, server)
        server.ctl("role", "grant", "ann@localhost", "viewer")
        assert provider.sign_on(second, server, ANN | reference, "valid").ok

        token = provider.sign(ACCESS | reference)
        assert server.log_in(token) == "success"
        assert "too many groups" in server.diagnose(token)
        server.set("allowed_groups", "staff")
        server.assert_refuses(token, "too many groups")


def test_google(tmp_path, provider, new_page):
    def tokens(name, workspace, client="CHAT_APP_ID"):
        user, access = {"sub": name, "email": f"{name}@localhost"}, f"ya29.c.{name}"
        provider.introspection[access] = user | {"aud": client, "scope": "openid", "email_verified": "true"}
        provider.userinfo[access] = user | {"email_verified": True} | workspace
        return provider.userinfo[access] | {"aud": "CLIENT_ID", "azp": "CLIENT_ID", "jti": "1", "nbf": 1}, access

    provider.endpoints.remove("introspection")
    with SsoServer(tmp_path, GOOGLE, provider.issuer) as server:
        page, (identity, access) = new_page(), tokens("ann", {"hd": "localhost"})
        assert "openid profile email" in TokenLogin(server.starttls, "").challenge
        assert server.log_in(access) == "success"
        server.ctl("role", "grant", "ann@localhost", "administrator")
        assert provider.sign_on(page, server, identity, access).ok
        server.assert_refuses(provider.sign(identity), "ID token")
        server.assert_refuses("ya29.expired", "has expired")
        server.assert_refuses(tokens("ann", {"hd": "localhost"}, "another app")[1], "audience")
        for workspace in [{}, {"hd": "other.example"}]:
            identity, access = tokens("eve", workspace)
            server.assert_refuses(access, 'the claim "hd"')
            assert "required_claims" in provider.sign_on(page, server, identity, access).text()
