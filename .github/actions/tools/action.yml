name: Tools
description: Installs what .ci/run expects on a Debian machine, besides Node.js.
inputs:
  packages:
    description: Further Debian packages.
    default: ''
runs:
  using: composite
  steps:
    - run: |
        git config --system --add safe.directory '*'
        apt-get -qq update
        apt-get -qq install -y --no-install-recommends python3-pip $PACKAGES
      shell: bash
      env:
        PACKAGES: ${{ inputs.packages }}
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
