//! Follows the README with the image that `deploy/image` builds.

use std::net::SocketAddr;

use vesta_tests::http;
use vesta_tests::kubernetes::HelmRelease;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// The arguments of the README's first `helm` command with this verb.
fn readme_helm_arguments(verb: &str) -> String {
    let readme = std::fs::read_to_string(format!("{REPOSITORY}/README.md")).expect("the README");
    let mut commands = readme.lines().filter_map(|line| line.strip_prefix("helm "));
    let arguments = commands.find(|arguments| arguments.starts_with(verb)).expect("the README has the command");
    arguments.replace("helm/vesta", &format!("{REPOSITORY}/helm/vesta"))
}

#[tokio::test]
#[ignore = "runs in the Kubernetes lab; needs PostgreSQL: tests/run --full kubernetes"]
async fn readme_install_runs_the_default_image_with_its_chat_page() {
    let release = HelmRelease::create_namespace("image").await;
    release.helm(&readme_helm_arguments("install")).await;
    assert!(release.helm(&readme_helm_arguments("test")).await.contains("The smoke test passed"));

    let image = release.kubectl("get pod vesta-trial-0 -o jsonpath={.spec.containers[0].image}").await;
    assert_eq!(image, concat!("vesta:", env!("CARGO_PKG_VERSION")));

    let ip = release.kubectl("get pod vesta-trial-0 -o jsonpath={.status.podIP}").await;
    let web = SocketAddr::new(ip.parse().expect("an address"), 7070);
    for path in ["/chat/", "/chat/dist/converse.min.js"] {
        assert_eq!(http::get(web, path).await.map(|(status, _)| status), Some(200), "{path}");
    }
    release.kubectl("delete namespace image").await;
}
