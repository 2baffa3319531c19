# golangci-lint v2. "CI_STAGES=lint bash .ci/run" runs it on every module.
version: "2"

linters:
  default: standard
  enable:
    - copyloopvar
    - depguard
    - errorlint
    - exptostd
    - fatcontext
    - gochecknoinits
    - godot
    - misspell
    - modernize
    - nilnesserr
    - nolintlint
    - perfsprint
    - predeclared
    - revive
    - sloglint
    - testifylint
    - unconvert
    - usestdlibvars
  settings:
    # The table of allowed imports is in internal/test/layers.
    depguard:
      rules:
        tests:
          list-mode: lax
          files: [$test]
          deny:
            - pkg: github.com/stretchr/testify/assert
              desc: a failed check ends the test; use require
            - pkg: github.com/stretchr/testify/suite
              desc: plain test functions only
    errcheck:
      # What a program prints: the error shows when its output is closed.
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: context-as-argument
        - name: error-naming
  exclusions:
    rules:
      - path: examples/pubsub/driver\.go$ # Go CDK and examples/README.md describe its methods
        linters: [revive]
        text: exported method
      - path: _test\.go$|^internal/test/golden/
        linters: [errcheck]
        source: 'defer .*\.Close\(\)'

formatters:
  enable:
    - gofumpt
    - goimports
  settings:
    goimports:
      local-prefixes:
        - github.com/rocketstore/rocketstore

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
