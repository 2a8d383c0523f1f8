/** Checks of the tokens that agents use for themselves, for DNS and for their services. */

import type { TokenState } from '../../../api/index.ts'
import { hasFeatureLevel } from '../../../core/gossip/feature-support.ts'
import { emptyNameText } from '../../../model/acl/rule-words.ts'
import { type Check, type Examined, type Facts, isAlive, isServer, reportsOf } from '../facts.ts'
import { type Finding, shell } from '../finding.ts'
import { dnsTokenCommands } from '../name/token-commands.ts'
import { listOf, newTokenCommand, relativeTime } from '../wording.ts'

const AGENT_TOKENS = 'guides/access-control.md#give-each-agent-its-tokens'
/** From agent/enrollment/node-handlers.ts. */
const UNKNOWN_NODE = 'the cluster does not know this node'
const WITHOUT_TOKEN =
  'an instance that is in the catalog can change at most its health, and does not return once it is removed, as when its agent leaves'
const EXPIRY_WARNING_MS = 7 * 86_400_000

/** @returns what is wrong with a token, to follow "its agent token"; undefined if nothing is, or it is not known */
export function problemOf({ Source, Status, Lacks, AccessorID }: TokenState): string | undefined {
  if (Status === 'not-found') return 'was deleted, has expired or never existed'
  if (Lacks.length === 0) return undefined
  if (AccessorID.startsWith('agent-recovery:'))
    return 'has the same secret as acl.tokens.agent_recovery, and so only the permissions of that'
  return Source === 'anonymous' ? 'is not set' : `lacks ${Lacks.join(' and ')}`
}

export function evidenceOf({ Source, AccessorID, Lacks }: TokenState): string[] {
  if (Source === 'anonymous') return [`the anonymous token is used instead, and lacks ${Lacks.join(' and ')}`]
  const origin = Source === 'service' ? "the service's own token" : `acl.tokens.${Source}`
  return [
    `${origin} is used${AccessorID === '' ? ', and the servers do not know it' : `, with the accessor ID ${AccessorID}`}`,
  ]
}

function overrideOf({ report }: Examined, { Source }: TokenState): string[] {
  const isOverridden = report?.Configuration?.Overridden.includes(`acl.tokens.${Source}`)
  return isOverridden
    ? [
        'that token was set over HTTP, and takes precedence over the one in the configuration files until you set an empty one and reload',
      ]
    : []
}

/** The commands go to the examined agent, so a server's token is set by running this command there. */
function remedyOf(facts: Facts, agent: Examined, Commands: string[]): Pick<Finding, 'Remedy' | 'Commands'> {
  if (agent.name !== facts.agents[0]?.name)
    return { Remedy: `Run this command on ${agent.name}, where it prints the commands that set a new token.` }
  return { Remedy: 'Give the agent a new token.', Commands }
}

export const agentTokens: Check = function* (facts) {
  for (const agent of reportsOf(facts)) {
    const { name, Config, report } = agent
    const token = report.Tokens.agent
    const problem = token && problemOf(token)
    if (token === undefined || problem === undefined) continue
    const Severity = Config.Server ? 'warning' : 'critical'
    if (report.Log.some(({ Fields }) => Fields.error?.includes(UNKNOWN_NODE))) {
      yield {
        Severity,
        Check: 'enrollment',
        Summary: `The cluster does not know ${name} as an enrolled node, as when its files are a copy of another machine's.`,
        Evidence: [`the servers reply "${UNKNOWN_NODE}"`, `its agent token ${problem}`],
        Remedy:
          'A new agent token does not cure that. Run "consul leave" there, move its data_dir and the files of "consul cluster init" or of its join away, and run "consul cluster join" with a token from "consul cluster token create".',
        Manual: 'reference/enrollment.md#files',
      }
      continue
    }
    const flags = shell`-description=${`agent ${name}`} -node-identity=${`${name.toLowerCase()}:${Config.Datacenter}`}`
    yield {
      Severity,
      Check: 'agent-token',
      Summary: `${name} cannot update its own node in the catalog, because its agent token ${problem}.`,
      Evidence: [...evidenceOf(token), ...overrideOf(agent, token)],
      ...remedyOf(facts, agent, [newTokenCommand('agent', flags)]),
      Manual: AGENT_TOKENS,
    }
  }
}

export const dnsTokens: Check = function* (facts) {
  const hasTemplatedPolicies = !facts.members?.some(
    (each) => isServer(each) && isAlive(each) && !hasFeatureLevel({ tags: each.Tags }),
  )
  for (const agent of reportsOf(facts)) {
    const { name, Config, DebugConfig, report } = agent
    const token = report.Tokens.dns
    const problem = token && problemOf(token)
    if (token === undefined || problem === undefined || !DebugConfig.DNSAddrs?.length) continue
    // Servers listen for DNS by default, but most are never asked.
    const hasDenied = report.Log.some(({ Logger, Fields }) => /\.dns$/.test(Logger) && Fields.token !== undefined)
    const isUnused = Config.Server && token.Source === 'anonymous' && !hasDenied
    if (isUnused && name !== facts.agents[0]?.name) continue
    yield {
      Severity: isUnused ? 'info' : 'warning',
      Check: 'dns-token',
      Summary: `${name} ${isUnused ? 'would resolve' : 'resolves'} no names in DNS, because its DNS token ${problem}.`,
      Evidence: [...evidenceOf(token), ...overrideOf(agent, token)],
      ...remedyOf(facts, agent, dnsTokenCommands({ hasTemplatedPolicies })),
      Manual: AGENT_TOKENS,
    }
  }
}

export const serviceTokens: Check = function* (facts) {
  for (const agent of reportsOf(facts)) {
    const { DeniedServices } = agent.report
    const base = { Severity: 'critical', Check: 'service-token', Manual: 'guides/troubleshooting.md#acls' } as const
    const summary = (services: string, token: TokenState) =>
      `${agent.name} cannot register ${services} in the catalog, because the token for that ${problemOf(token)}.`
    // The services of the configuration files that have no token of their own share one.
    const sharing = DeniedServices.filter(({ IsConfigured, Token }) => IsConfigured && Token.Source !== 'service')
    if (sharing.length > 0) {
      const names = [...new Set(sharing.map(({ Service }) => Service))]
      const kind = 'config_file_service_registration'
      const flags = [
        shell`-description=${`services of ${agent.name}`}`,
        ...names.map((name) => shell`-service-identity=${name}`),
      ]
      // A new token would take the permissions of the present one away from the other services.
      const isInUse = sharing[0]!.Token.Source === kind && sharing[0]!.Token.Status === 'valid'
      const { AccessorID } = sharing[0]!.Token
      const extend = [
        shell`consul acl token update -accessor-id=${AccessorID}`,
        ...names.map((name) => shell`-append-service-identity=${name}`),
        '>/dev/null',
      ]
      const remedy = isInUse
        ? { Remedy: 'Add the services to that token.', Commands: [extend.join(' ')] }
        : remedyOf(facts, agent, [newTokenCommand(kind, flags.join(' '))])
      yield {
        ...base,
        Summary: summary(listOf(names), sharing[0]!.Token),
        Evidence: evidenceOf(sharing[0]!.Token),
        ...remedy,
      }
    }
    for (const { Service, IsConfigured, Token } of DeniedServices.filter((each) => !sharing.includes(each))) {
      const Remedy = ownTokenRemedy(Service, IsConfigured)
      const Evidence = [...evidenceOf(Token), ...(Token.Status === 'not-found' ? [WITHOUT_TOKEN] : [])]
      yield { ...base, Summary: summary(Service, Token), Evidence, Remedy }
    }
  }
}

export function ownTokenRemedy(service: string, isConfigured: boolean): string {
  const use = isConfigured
    ? 'put it in "token" of the service\'s definition, and run "consul reload"'
    : 'and register the service again with it'
  return `Create a token with "${shell`consul acl token create -service-identity=${service}`}", ${use}.`
}

export const expiringTokens: Check = function* (facts) {
  for (const { name, report } of reportsOf(facts)) {
    for (const [use, token] of Object.entries(report.Tokens)) {
      if (token.ExpirationTime === '' || Date.parse(token.ExpirationTime) - report.Time > EXPIRY_WARNING_MS) continue
      yield {
        Severity: 'info',
        Check: `${use}-token`,
        Summary: `The ${use} token of ${name} expires ${relativeTime(token.ExpirationTime, report.Time)}.`,
        Evidence: evidenceOf(token),
        Remedy: 'Unless another program replaces it in time, set one that does not expire.',
        Manual: AGENT_TOKENS,
      }
    }
  }
}

export const policies: Check = function* ({ policies = [] }) {
  for (const { Name, words, emptyNames = [] } of policies) {
    const common = {
      Severity: 'warning',
      Check: 'policy',
      Remedy: `Correct the rules, and store them with "${shell`consul acl policy update -name=${Name} -rules=@FILE`}".`,
      Manual: 'guides/access-control.md#write-rules',
    } as const
    if (words.length > 0) {
      yield {
        ...common,
        Summary: `The policy ${Name} has rules without effect, because of the unknown word ${listOf(words.map(({ word }) => `"${word}"`))}.`,
        Evidence: words.map(
          ({ word, line, likely }) =>
            `${line ? `line ${line}: ` : ''}"${word}"${likely ? ` is probably meant as "${likely}"` : ''}`,
        ),
      }
    }
    if (emptyNames.length > 0) {
      const written = (suffix: string) => listOf(emptyNames.map(({ resource }) => `${resource}${suffix} ""`))
      yield {
        ...common,
        Summary: `The policy ${Name} has ${written('')}, where ${written('_prefix')} is probably meant.`,
        Evidence: emptyNames.map((rule) => `${rule.line ? `line ${rule.line}: ` : ''}${emptyNameText(rule)}`),
      }
    }
  }
}
