/** `consul migrate check -back`: reports what would keep Consul 1.16 from replacing an agent, and what it would lose. */
import type { Consul } from '../../../api/index.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { Io } from '../../../cli/command.ts'
import { printJson } from '../../../cli/terminal.ts'
import { checkAgent, STORED_DATA } from './agent.ts'
import { type Finding, formatFindings, unseen } from './finding.ts'
import { checkSettings } from './settings.ts'

/** Enough for the snapshot of a large state. */
const TIMEOUT_MS: Millis = 120_000

export interface CheckOptions {
  paths: readonly string[]
  configFormat: string
  isJson: boolean
}

/** @returns the exit code */
export async function checkRollback(io: Io, consul: Consul, options: CheckOptions): Promise<number> {
  const { paths, configFormat, isJson } = options
  const args = [...paths.map((path) => `-config-file=${path}`), `-config-format=${configFormat}`]
  const settings =
    paths.length === 0
      ? [unseen('the configuration', "pass the agent's files or directories")]
      : checkSettings(args).findings.map(({ standing, subject, says }): Finding => ({ standing, subject, says }))
  const agent = await checkAgent(consul, AbortSignal.timeout(TIMEOUT_MS))
  const findings = [...settings, ...agent.findings]
  if (isJson) printJson(io, { Safe: findings.length === 0, Findings: findings })
  else {
    io.out(formatFindings(findings) || 'Nothing was found that Consul 1.16 would reject or lose.')
    if (agent.isClient) io.out(`\nThis is a client agent. To check ${STORED_DATA}, run this on a server.`)
  }
  // Every server has one, and no client depends on it, so it is no finding.
  if (agent.isServer) io.err('Note: Consul ignores the record of use ("consul callers"), and adds nothing to it.')
  return findings.length === 0 ? 0 : 2
}
