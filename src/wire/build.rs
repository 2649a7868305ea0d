//! Generates the gRPC code from `proto/`, without a `protoc`.

use std::path::Path;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // A symbolic link to the repository's `proto/`. `cargo package` copies the files behind it.
    let directory = Path::new("proto");
    println!("cargo::rerun-if-changed={}", directory.display());
    let files = ["attach.proto", "forward.proto", "raft.proto", "cluster.proto", "administration.proto"];
    tonic_prost_build::configure()
        // A received `bytes` field shares the receive buffer.
        .bytes(".")
        // `Envelope` is the only message with a hand-written codec, which avoids copies. See `convert/stanza.rs`.
        .extern_path(".vesta.v1.Envelope", "crate::convert::WireEnvelope")
        // Box these rare variants, because every frame is as large as the largest variant.
        .boxed(".vesta.v1.ToRouter.frame.announce")
        .boxed(".vesta.v1.ToManager.frame.resumed")
        .boxed(".vesta.v1.ToRouter.frame.peer_call")
        .boxed(".vesta.v1.ToRouter.frame.login")
        .boxed(".vesta.v1.ToManager.frame.verdict")
        // No `Debug` output, so that users' passwords and messages are never printed.
        .skip_debug(["."])
        .compile_fds(protox::compile(files, [directory])?)?;
    Ok(())
}
