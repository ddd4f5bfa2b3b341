name: Upload release files
description: Uploads the files in dist, and reports their checksums.

inputs:
  name:
    description: Name of the artifact, without the prefix `release-`.
    required: true

outputs:
  checksums:
    description: The word SHA256:NAME for each file, separated by spaces.
    value: ${{ steps.checksums.outputs.all }}

runs:
  using: composite
  steps:
    - id: checksums
      shell: bash
      run: |
        all=$(packaging/release/checksums.sh dist)
        echo "all=$all" >>"$GITHUB_OUTPUT"
    - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
      with:
        name: release-${{ inputs.name }}
        path: dist
        if-no-files-found: error
        overwrite: true
        # A failed release can be repeated for as long as its artifacts exist.
        retention-days: ${{ github.ref_type == 'tag' && 30 || 3 }}
