/**
 * Lets a test with many seeds or scenarios run a sample of them in the gate, `.ci/run`. Every other run has them all.
 */

/** Set by `npm test -- --gate`. */
const IS_GATE = process.env.PROCONSUL_TEST_GATE !== undefined

export const sized = (counts: { full: number; gate: number }): number => (IS_GATE ? counts.gate : counts.full)

/** The entries of a table of scenarios: all of them, or in the gate the named ones. */
export function sampled<Name extends string, Scenario>(
  scenarios: Record<Name, Scenario>,
  inGate: readonly NoInfer<Name>[],
): [Name, Scenario][] {
  const unknown = inGate.find((name) => !Object.hasOwn(scenarios, name))
  if (unknown !== undefined) throw new Error(`no scenario is named "${unknown}"`)
  const all = Object.entries(scenarios) as [Name, Scenario][]
  return IS_GATE ? all.filter(([name]) => inGate.includes(name)) : all
}
