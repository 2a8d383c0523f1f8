/** Compares the configuration files with what the agents run with. */
import { type Check, type Diagnosis, type Examined, type Facts, hasLeader, reportsOf, THIS_AGENT } from '../facts.ts'
import { oneLine } from '../finding.ts'
import { isShown, settingOf } from '../settings.ts'
import { firstLines, listOf } from '../wording.ts'

const Manual = 'reference/configuration.md'
const NOT_APPLIED = { Severity: 'warning', Check: 'config-not-applied', Manual } as const

/** The loader's warnings, from the files that this command was given and from those of each agent. */
function warningsOf(facts: Facts): { name: string; warning: string }[] {
  const all = [
    ...(facts.local?.warnings ?? []).map((warning) => ({ name: 'The agent', warning })),
    ...reportsOf(facts).flatMap(
      ({ name, report }) => report.Configuration?.Warnings.map((warning) => ({ name, warning })) ?? [],
    ),
  ]
  return Array.from(Map.groupBy(all, ({ warning }) => warning).values(), ([first]) => first!)
}

/** Editors' backups, certificates and the like are in a configuration directory on purpose. */
const MEANT_AS_CONFIGURATION =
  /^skipping file (.+\.(?:conf|cfg|config|ya?ml|toml|(?:hcl|json)\.txt|HCL|JSON)), extension/

export const ignoredFiles: Check = function* (facts) {
  for (const { name, warning } of warningsOf(facts)) {
    const file = MEANT_AS_CONFIGURATION.exec(warning)?.[1]
    if (file === undefined) continue
    yield {
      Severity: facts.local?.warnings.includes(warning) ? 'critical' : 'warning',
      Check: 'config-ignored',
      Summary: `${name} ignores ${file}, because its name does not end in .hcl or .json.`,
      Evidence: [warning],
      Remedy: 'Rename the file after its format and restart the agent, or move it out of the directory.',
      Manual,
    }
  }
}

/** Something that the operator has asked for does not happen. */
const IS_LOST =
  /duplicate key|will be lost|ignored without|on a client agent|no events will be|notify needs|Filter rule/
/** Often so on purpose, as in files that were written for Consul. */
const IS_IDLE = /no effect|not be discoverable/

export const idleSettings: Check = function* (facts) {
  for (const { name, warning } of warningsOf(facts)) {
    if (!IS_LOST.test(warning) && !IS_IDLE.test(warning)) continue
    yield {
      Severity: IS_LOST.test(warning) ? 'warning' : 'info',
      Check: 'config-ignored',
      Summary: `${name} has a setting that does not work as written: ${oneLine(warning)}`,
      Evidence: [],
      Remedy: 'Correct the setting, and restart the agent.',
      Manual,
    }
  }
}

/** Keys that no longer matter to an agent that has found its cluster. */
const FOR_JOINING =
  /^(?:bootstrap|(?:retry|start)_join$|retry_(?:interval|max)|rejoin_after|encrypt$|acl\.tokens\.initial)/

function restartFinding(facts: Facts, { name, Stats }: Examined, keys: readonly string[]): Diagnosis {
  const lacksKey = keys.includes('encrypt') && Stats.serf_lan?.encrypted === 'false'
  const isAlone = Stats.serf_lan?.members === '1'
  const hasNoCluster = !hasLeader(facts) && (isAlone || facts.peers?.length === 0)
  const isCause = hasNoCluster && keys.some((key) => FOR_JOINING.test(key))
  const isHarmless = !isAlone && !lacksKey && keys.every((key) => FOR_JOINING.test(key))
  return {
    ...NOT_APPLIED,
    Severity: isCause ? 'critical' : isHarmless ? 'info' : 'warning',
    Summary: `${name} does not run with the ${listOf(keys)} of its configuration files, because that change needs a restart.`,
    Evidence: ['the files have changed since the agent started, and a reload does not apply these keys'],
    Remedy: 'Restart the agent, or undo the change. Restart servers one at a time.',
  }
}

/** Each agent has loaded its files again, with the flags that it was started with. */
export const changedFiles: Check = function* (facts) {
  for (const agent of reportsOf(facts)) {
    const { name, report } = agent
    const { Error: error, NeedsReload = [], NeedsRestart = [] } = report.Configuration ?? {}
    const isOwn = name === facts.agents[0]?.name
    if (error && !(isOwn && facts.local?.configError)) {
      yield {
        ...NOT_APPLIED,
        Check: 'config',
        Summary: `${name} cannot load its configuration files: ${oneLine(error)}`,
        Evidence: ['it runs with its earlier configuration, and can neither reload nor start again'],
        Remedy: 'Correct the files, and run "consul reload" there.',
      }
    }
    if (NeedsRestart.length > 0) yield restartFinding(facts, agent, NeedsRestart)
    if (NeedsReload.length === 0) continue
    const failure = report.Log.find(
      ({ Message, Fields }) => Message === 'Reload config failed' || Fields.url === '/v1/agent/reload',
    )
    yield {
      ...NOT_APPLIED,
      Summary: `${name} does not run with the ${listOf(NeedsReload)} of its configuration files, because it has not reloaded them.`,
      Evidence: failure === undefined ? [] : [`a reload has failed: ${oneLine(failure.Fields.error ?? '')}`],
      Remedy: 'Run "consul reload" there, or undo the change.',
      Commands: isOwn ? ['consul reload'] : [],
    }
  }
}

/** The files that this command was given, which the agent may not read at all. */
export const givenFiles: Check = function* ({ local, registered, failing, agents: [own] }, explained) {
  const { written, paths = [] } = local ?? {}
  if (own === undefined || written === undefined || explained.has(THIS_AGENT)) return
  const compared = own.report?.Configuration
  if (compared && (compared.Error || compared.NeedsReload.length + compared.NeedsRestart.length > 0)) return
  const settings = [...new Set(written.keys)].filter(isShown).flatMap((key) => {
    const [wanted, actual] = [settingOf(written, key), settingOf(own, key)]
    if (actual === undefined || actual === wanted) return []
    return { subject: key, line: `${key} is ${wanted} in the files, and ${actual} in the agent` }
  })
  const ids = new Set(registered?.services.map(({ ID }) => ID))
  const absent = registered && failing?.isComplete ? written.services.filter((id) => !ids.has(id)) : []
  const all = [
    ...settings,
    ...absent.map((id) => ({ subject: `service ${id}`, line: `the agent has no service ${id}` })),
  ]
  if (all.length === 0) return
  yield {
    ...NOT_APPLIED,
    Summary: `${own.name} does not run with the ${listOf(all.map(({ subject }) => subject))} of ${listOf(paths) || 'these flags'}.`,
    Evidence: firstLines(all.map(({ line }) => line)),
    Remedy:
      'Check that the agent is started with these files in -config-dir or -config-file, and that no flag or later file overrides them. Then restart it. If a flag is meant to, pass it to this command after "--".',
  }
}

/** Each with its field in the cluster's state, and its default. */
const AUTOPILOT = [
  ['autopilot.cleanup_dead_servers', 'CleanupDeadServers', true],
  ['autopilot.last_contact_threshold', 'LastContactThreshold', '200ms'],
  ['autopilot.max_trailing_logs', 'MaxTrailingLogs', 250],
  ['autopilot.min_quorum', 'MinQuorum', 0],
  ['autopilot.server_stabilization_time', 'ServerStabilizationTime', '10s'],
] as const

/** Settings of the files over which stored state takes precedence. */
export const overriddenSettings: Check = function* (facts) {
  const { autopilotSettings: stored, agents } = facts
  for (const [key, field, usual] of stored === undefined ? [] : AUTOPILOT) {
    const unremarkable = [undefined, JSON.stringify(usual), JSON.stringify(stored?.[field])]
    const servers = agents.filter((agent) => agent.Config.Server && !unremarkable.includes(settingOf(agent, key)))
    if (servers.length === 0) continue
    yield {
      ...NOT_APPLIED,
      Summary: `The ${key} of the configuration files has no effect, because a cluster reads it only at its first election.`,
      Evidence: [
        `the cluster has ${stored?.[field]}`,
        ...servers.map((each) => `${each.name} has ${settingOf(each, key)}`),
      ],
      Remedy: 'Set it with "consul operator autopilot set-config", or correct the files.',
      Manual: 'guides/operations.md#autopilot',
    }
  }
  for (const { name, report } of reportsOf(facts)) {
    if (!report.Configuration?.Overridden.length) continue
    yield {
      ...NOT_APPLIED,
      Severity: 'info',
      Summary: `${name} ignores the ${listOf(report.Configuration.Overridden)} of its configuration files.`,
      Evidence: ['a token that was set over HTTP takes precedence'],
      Remedy: 'If the files are right, set their token with "consul acl set-agent-token".',
    }
  }
}
