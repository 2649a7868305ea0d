# Publishes a release when a version tag is pushed. docs/developers/releasing.md describes the repository's settings.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+", "v[0-9]+.[0-9]+.[0-9]+-*"]

# The jobs that run the project's code cannot write. Those that can write run none of it.
permissions: {}

concurrency: release-${{ github.ref }}

defaults:
  run:
    shell: bash

env:
  REGISTRY: ${{ vars.REGISTRY }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: read
    outputs:
      version: ${{ steps.version.outputs.version }}
      date: ${{ steps.version.outputs.date }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Compare the tag with the versions
        id: version
        run: |
          version=${GITHUB_REF_NAME#v}
          expect() {
            grep --quiet --line-regexp --fixed-strings "$2" "$1" || { echo "::error file=$1::The tag needs the line '$2' in $1" && exit 1; }
          }
          expect Cargo.toml "version = \"$version\""
          expect helm/vesta/Chart.yaml "version: $version"
          expect helm/vesta/Chart.yaml "appVersion: $version"
          printf 'version=%s\ndate=%s\n' "$version" "$(git log -1 --format=%ct)" >>"$GITHUB_OUTPUT"
      - name: Check the registry's name
        run: |
          if [[ ! $REGISTRY =~ ^[a-z0-9.:-]+(/[a-z0-9._-]+)+$ ]]; then
            echo "::error::Set the repository variable REGISTRY to HOST/OWNER, in lower case" && exit 1
          fi
      - name: Extract the release notes
        run: |
          version=${GITHUB_REF_NAME#v}
          awk -v version="$version" '/^## / { found = $2 == version; next } found' CHANGELOG.md |
            sed -E "s|\]\(([^):#]+)([)#])|]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/\1\2|g" >notes.md
          [[ -s notes.md ]] || { echo "::error file=CHANGELOG.md::CHANGELOG.md has no section '## $version'" && exit 1; }
      - uses: actions/upload-artifact@v6
        with:
          name: notes
          path: notes.md

  chart:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Install syft
        run: |
          "$CONDA/bin/conda" create --quiet --yes --prefix "$RUNNER_TEMP/syft" --override-channels --channel conda-forge syft
          echo "$RUNNER_TEMP/syft/bin" >>"$GITHUB_PATH"
      - name: Point the chart at the published image
        run: |
          sed -i "s|^  repository: vesta$|  repository: $REGISTRY/vesta|" helm/vesta/values.yaml
          grep --line-regexp --fixed-strings "  repository: $REGISTRY/vesta" helm/vesta/values.yaml
      - name: Package and sign the chart
        env:
          SIGNING_KEY: ${{ secrets.CHART_SIGNING_KEY }}
        run: |
          [[ -n $SIGNING_KEY ]] || { echo "::error::Set the repository secret CHART_SIGNING_KEY" && exit 1; }
          keyring=$(mktemp)
          trap 'rm -f "$keyring"' EXIT
          gpg --dearmor <<<"$SIGNING_KEY" >"$keyring"
          name=$(gpg --show-keys "$keyring" | sed -n '/^uid/ { s/^uid *//p; q; }')
          deploy/package-chart "$name" "$keyring" files
      - uses: actions/upload-artifact@v6
        with:
          name: files-chart
          path: files/

  binaries:
    # The chart takes a minute, and fails if the key is missing.
    needs: [check, chart]
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    # Debian 12's glibc is the oldest that the binaries support.
    container: rust:1.100-bookworm
    timeout-minutes: 120
    permissions:
      contents: read
    env:
      VERSION: ${{ needs.check.outputs.version }}
      SOURCE_DATE_EPOCH: ${{ needs.check.outputs.date }}
      ARCHITECTURE: ${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Install the tools, and update the libraries that the image gets
        env:
          DEBIAN_FRONTEND: noninteractive
        run: |
          apt-get update
          apt-get upgrade --yes
          apt-get install --yes --no-install-recommends debhelper libgssapi-krb5-2 python3
      - name: Build the package and the tarball
        run: deploy/package --output files && rm files/SHA256SUMS
      - name: Build the image
        run: deploy/image --binary target/dist/vesta --output "files/vesta-$VERSION-image-$ARCHITECTURE.tar"
      - name: Install the package and chat through it
        env:
          DEBIAN_FRONTEND: noninteractive
        run: |
          apt-get install --yes --no-install-recommends ./files/*.deb
          vesta serve --config /etc/vesta/vesta.toml --data /var/lib/vesta &
          trap 'kill $!' EXIT
          curl --silent --fail --retry 6 --retry-all-errors http://127.0.0.1:5281/readyz
          vestactl smoke-test localhost --server-certificate /var/lib/vesta/certificates/localhost.crt.pem
      - uses: actions/upload-artifact@v6
        with:
          name: files-${{ matrix.architecture }}
          path: files/

  registry:
    needs: [check, binaries]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      packages: write
    env:
      VERSION: ${{ needs.check.outputs.version }}
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: files-*
          merge-multiple: true
          path: files
      - name: Log in
        env:
          TOKEN: ${{ github.token }}
        run: |
          buildah login --username "$GITHUB_ACTOR" --password-stdin "${REGISTRY%%/*}" <<<"$TOKEN"
          helm registry login --username "$GITHUB_ACTOR" --password-stdin "${REGISTRY%%/*}" <<<"$TOKEN"
      - name: Push the image for both architectures
        run: |
          buildah manifest create release
          for archive in files/*-image-*.tar; do
            buildah manifest add release "oci-archive:$archive"
          done
          buildah manifest push --all release "docker://$REGISTRY/vesta:$VERSION"
      - name: Push the chart
        run: helm push "files/vesta-$VERSION.tgz" "oci://$REGISTRY/charts"

  release:
    needs: [check, registry]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    env:
      VERSION: ${{ needs.check.outputs.version }}
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: files-*
          merge-multiple: true
          path: files
      - uses: actions/download-artifact@v7
        with:
          name: notes
      - name: Write the checksums
        run: cd files && sha256sum vesta* >SHA256SUMS
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          options=(--verify-tag --title "Vesta $VERSION" --notes-file notes.md)
          [[ $VERSION != *-* ]] || options+=(--prerelease)
          gh release create "$GITHUB_REF_NAME" "${options[@]}" files/*
