//! A Prometheus that scrapes a deployment every second, with the alerting rules of `deploy/monitoring`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::deployment::free_address;
use crate::process::{Process, ProcessOptions};
use crate::{http, poll_until};

/// A running Prometheus.
pub struct Prometheus {
    address: SocketAddr,
    /// The process, which a test can pause.
    pub process: Process,
    _directory: TempDir,
}

/// A file or directory in `deploy/monitoring`.
pub fn monitoring_path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/monitoring").join(name)
}

impl Prometheus {
    /// Starts Prometheus with these scrape targets, and waits until it is ready.
    pub async fn start_scraping(targets: impl IntoIterator<Item = SocketAddr>) -> Self {
        let targets: Vec<_> = targets.into_iter().collect();
        let config = json!({
            "global": {"scrape_interval": "1s"},
            "rule_files": [monitoring_path("alerts.yaml")],
            "scrape_configs": [{"job_name": "vesta", "honor_labels": true, "static_configs": [{"targets": targets}]}],
        });
        Self::start(&config).await
    }

    /// Starts Prometheus with this configuration, and waits until it is ready.
    pub async fn start(config: &Value) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let address = free_address(None);
        let file = directory.path().join("prometheus.yaml");
        let log = directory.path().join("log");
        std::fs::write(&file, config.to_string()).expect("a writable directory");
        let arguments = [
            &format!("--config.file={}", file.display()),
            &format!("--storage.tsdb.path={}", directory.path().join("data").display()),
            &format!("--web.listen-address={address}"),
            "--enable-feature=exemplar-storage",
        ];
        let process =
            Process::start_program("prometheus", Path::new("prometheus"), &arguments, &log, &ProcessOptions::default());
        poll_until("Prometheus to start", async || {
            http::get(address, "/-/ready").await.filter(|(status, _)| *status == 200)
        })
        .await;
        Self { address, process, _directory: directory }
    }

    /// Calls the HTTP API and returns the response's `data` field. The call must succeed.
    pub async fn call_api(&self, endpoint: &str, query: &str) -> Value {
        let url =
            url::Url::parse_with_params(&format!("http://{}/api/v1/{endpoint}", self.address), [("query", query)]);
        let client = reqwest::Client::builder().no_proxy().tls_certs_only([]).build().expect("a client");
        let response = client.get(url.expect("a URL")).send().await.expect("Prometheus answers");
        let mut answer: Value = response.json().await.expect("JSON");
        assert_eq!(answer["status"], "success", "{query}: {answer}");
        answer["data"].take()
    }

    /// The values of a query's series. The query must be valid.
    pub async fn query_values(&self, query: &str) -> Vec<f64> {
        let data = self.call_api("query", query).await;
        let series = data["result"].as_array().expect("a vector");
        series.iter().map(|it| it["value"][1].as_str().and_then(|it| it.parse().ok()).expect("a number")).collect()
    }

    /// The sum of `increase()` over all samples of these series, without its extrapolation.
    pub async fn exact_increase(&self, selector: &str) -> f64 {
        let data = self.call_api("query", &format!("{selector}[1h]")).await;
        let value = |sample: &Value| sample[1].as_str().and_then(|it| it.parse::<f64>().ok()).expect("a number");
        let mut increase = 0.0;
        for series in data["result"].as_array().expect("a matrix") {
            for pair in series["values"].as_array().expect("samples").windows(2) {
                let earlier = value(&pair[0]);
                let later = value(&pair[1]);
                increase += if later < earlier { later } else { later - earlier };
            }
        }
        increase
    }

    /// The name and expression of every alert.
    pub async fn alert_rules(&self) -> Vec<(String, String)> {
        let data = self.call_api("rules", "").await;
        let text = |rule: &Value, key| rule[key].as_str().expect("text").to_owned();
        data["groups"][0]["rules"]
            .as_array()
            .expect("rules")
            .iter()
            .map(|it| (text(it, "name"), text(it, "query")))
            .collect()
    }
}
