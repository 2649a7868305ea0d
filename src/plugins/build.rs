//! Generates the plug-ins' gRPC client, without a `protoc`.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // `proto` is a symbolic link to the repository's directory.
    println!("cargo::rerun-if-changed=proto/plugin.proto");
    let generator = tonic_prost_build::configure().build_server(false).skip_debug([".vesta.plugin.v1.Credentials"]);
    Ok(generator.compile_fds(protox::compile(["plugin.proto"], ["proto"])?)?)
}
