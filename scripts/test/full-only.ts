/** What only `.ci/run --full` runs. Any other test file is in the gate, `.ci/run`. */

/** Files and folders. A feature keeps at least one real test in the gate, and the default tier is in it as a whole. */
export const FULL_ONLY: readonly string[] = [
  // Soak, Wine, packages and mutants.
  'test/system/soak/run.ts',
  'test/system/windows',
  'test/system/packages/npm-package.test.ts',
  'test/system/packages/packages.test.ts',
  'test/system/sim/mutants.test.ts',

  // Outside suites, and programs that must be compiled or that the set-up lacks.
  'test/interop/clients/go-api.test.ts',
  'test/interop/http/h2spec.test.ts',
  'test/interop/integrations',
  'test/interop/kubernetes',
  'test/interop/terraform/provider-suite.test.ts',
  'test/interop/tls/x509-verdicts.test.ts',
]

export function isInGate(file: string): boolean {
  return !FULL_ONLY.some((path) => file === path || file.startsWith(`${path}/`))
}
