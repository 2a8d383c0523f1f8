/** The sizes and options of one run of the agentless benchmark, and the form of its report. */

export interface Plan {
  checks: number
  leases: number
  /** The duration of the steady state. */
  steadyMs: number
  /** Of the comparison with KV gets. */
  pairs: number
  seconds: number
  consul: string | undefined
  serverConfig: string[]
  profileFolder: string | undefined
}

export function printSection(title: string, lines: string[]): void {
  console.log(`\n${title}\n${lines.map((line) => `  ${line}`).join('\n')}`)
}

export const verdict = (isMet: boolean) => (isMet ? '  (target met)' : '  (target missed)')
