/** Checks of an agent that does not start or does not respond, and of the caller's address and token. */

import { ApiError } from '../../../api/index.ts'
import { codeOf } from '../../../base/errno.ts'
import { messageOf } from '../../../base/message-of.ts'
import { DOWN_ACCESSOR } from '../../../model/acl/acl.ts'
import { type Check, type Facts, THIS_AGENT } from '../facts.ts'
import { oneLine, parseFailureOf, shell } from '../finding.ts'
import { isTimeout } from '../status/read.ts'
import { listOf, systemctl } from '../wording.ts'
import { mayLackTokens } from './federation.ts'

const DOES_NOT_START = 'guides/troubleshooting.md#the-agent-does-not-start'
const STOPS_THE_AGENT = { Severity: 'critical', explains: [THIS_AGENT] } as const

export const configuration: Check = function* (facts) {
  const { local, connectionError } = facts
  if (local?.configError === undefined) return
  const isUnreadable = /permission denied/i.test(local.configError)
  const commands = correctionsOf(local.configError, local.configEditor)
  yield {
    ...STOPS_THE_AGENT,
    Check: 'config',
    Summary: `The configuration is invalid: ${oneLine(local.configError).replace(/ \d+ errors? occurred:/, '')}`,
    Evidence: [connectionError ? 'the agent does not respond' : 'the agent still runs, but would not start again'],
    Remedy: isUnreadable
      ? "Run this command as root or as the agent's user. If that fails too, let the agent's user read the file."
      : 'Correct the file, and start or reload the agent. If the agent gets the missing setting as a flag, add that flag after "--".',
    Commands: commands.length > 0 && connectionError ? [...commands, ...systemctl(facts, 'restart')] : commands,
    Manual: 'reference/configuration.md',
  }
}

/** A command for each misspelled key, if these are all the errors and each key is in the right block. */
function correctionsOf(error: string, editor: string | undefined): string[] {
  const { file, count } = parseFailureOf(error)
  const typos = error.matchAll(/At (\d+):\d+: invalid config key ((?:\S+\.)?)(\w+): did you mean \2(\w+)\?/g)
  const edits = Array.from(typos, ([, line, , wrong, right]) => `${line}s/${wrong}/${right}/`)
  if (file === undefined || edits.length !== count) return []
  const sudo = editor === undefined ? 'sudo' : shell`sudo -u ${editor}`
  return [`${sudo} ${shell`sed -i.bak ${edits.join(';')} ${file}`}`]
}

/** The loader's warnings about certificates that other agents would reject. */
const REJECTED_CERTIFICATE = /expired on|is not valid before|does not verify against|is not valid for server\./

/** An agent that runs and reports on itself has loaded its certificate earlier, and that one is examined instead. */
export const certificateFiles: Check = function* ({ local, agents: [own], nowMs }) {
  for (const warning of own?.report === undefined ? (local?.warnings ?? []) : []) {
    const reasonAt = warning.search(REJECTED_CERTIFICATE)
    const fileEnd = reasonAt < 0 ? -1 : warning.lastIndexOf(': ', reasonAt)
    if (fileEnd < 0) continue
    const [file, problem] = [warning.slice(0, fileEnd), warning.slice(fileEnd + 2)]
    yield {
      ...STOPS_THE_AGENT,
      Check: /expired|not valid before/.test(problem) ? 'certificate' : 'tls',
      Summary: `In ${file}, ${oneLine(problem)}.`,
      Evidence: [`this machine's clock shows ${new Date(nowMs).toISOString()}`],
      Remedy: 'Issue a new certificate from the CA in ca_file, and send the agent SIGHUP (systemctl reload consul).',
      Manual: 'guides/tls.md#renew-certificates',
    }
  }
}

export const obstacles: Check = function* (facts) {
  const seen = new Set<string>()
  for (const { Commands, ...obstacle } of facts.local?.obstacles ?? []) {
    if (seen.has(obstacle.Summary)) continue
    seen.add(obstacle.Summary)
    yield {
      ...obstacle,
      ...STOPS_THE_AGENT,
      Commands: Commands?.length ? [...Commands, ...systemctl(facts, 'restart')] : [],
    }
  }
}

/** By the error of a request: what is wrong with the caller's settings, and how to correct them. */
const ADDRESS_MISTAKES: readonly [error: RegExp, problem: string, remedy: string][] = [
  [
    /HTTP request to an HTTPS server/,
    'is an HTTPS port, but was contacted with plain HTTP',
    'Begin CONSUL_HTTP_ADDR with https://.',
  ],
  [
    /HTTP response to HTTPS client/,
    'is a plain HTTP port, but was contacted with HTTPS',
    'Use http://, or the port in ports.https.',
  ],
  [
    /certificate has expired|not yet valid/,
    'has a certificate that has expired or is not yet valid',
    "Check this machine's clock. Then renew the agent's certificate, and send it SIGHUP.",
  ],
  [
    /unknown authority/,
    'has a certificate from a CA that this command does not trust',
    "Set CONSUL_CACERT to the file of the agents' CA.",
  ],
  [
    /certificate is valid for|any IP SANs|not valid for any names/,
    'has a certificate for other names',
    'Use one of those names in the address, or set CONSUL_TLS_SERVER_NAME to one.',
  ],
  [
    /tls: (?:bad certificate|certificate required)|rejected this|socket hang up|EOF$/,
    'closed the connection, as it does if it requires a client certificate',
    'Set CONSUL_CLIENT_CERT and CONSUL_CLIENT_KEY.',
  ],
]

/** What the system shows of an agent's process that does not respond. */
export const agentProcess: Check = function* ({ local, connectionError }) {
  if (local?.process === undefined || connectionError === undefined) return
  const { pid, isStopped, filesOpen, filesMax } = local.process
  const base = { ...STOPS_THE_AGENT, Evidence: [oneLine(messageOf(connectionError))] }
  if (isStopped) {
    const Commands = [shell`sudo kill -CONT ${pid}`]
    yield {
      ...base,
      Check: 'agent-down',
      Summary: `The agent's process ${pid} is paused.`,
      Remedy: 'Resume it.',
      Commands,
      Manual: DOES_NOT_START,
    }
  } else if (filesOpen >= 0.95 * filesMax) {
    const Summary = `The agent does not respond, because it has used up its ${filesMax} file descriptors.`
    const Remedy = 'Raise LimitNOFILE in its unit, or ulimit -n, and restart it.'
    yield { ...base, Check: 'limits', Summary, Remedy, Manual: 'reference/memory.md#file-descriptors' }
  }
}

export const callerAddress: Check = function* ({ connectionError, address }, explained) {
  if (connectionError === undefined || explained.has(THIS_AGENT)) return
  const error = messageOf(connectionError)
  const base = { ...STOPS_THE_AGENT, Evidence: [oneLine(error)] }
  if (connectionError instanceof ApiError && connectionError.status === 429) {
    const Remedy =
      'Find the program with "ss -tnp", or raise limits.http_max_conns_per_client and send the agent SIGHUP.'
    const Summary =
      'The agent refuses connections from this address, which has reached limits.http_max_conns_per_client.'
    yield { ...base, Check: 'limits', Summary, Remedy, Manual: 'reference/limits.md#what-to-set' }
  }
  const [, problem, Remedy] = ADDRESS_MISTAKES.find(([pattern]) => pattern.test(error)) ?? []
  if (problem === undefined) return
  yield {
    ...base,
    Check: 'address',
    Summary: `${address} ${problem}.`,
    Remedy,
    Manual: 'guides/troubleshooting.md#tls',
  }
}

/** The last resort for an agent that does not respond. The checks of its join come first. */
export const agentDown: Check = function* (facts, explained) {
  const { connectionError, address, local } = facts
  if (connectionError === undefined || explained.has(THIS_AGENT)) return
  const base = {
    ...STOPS_THE_AGENT,
    Check: 'agent-down',
    Evidence: [oneLine(messageOf(connectionError))],
    Manual: DOES_NOT_START,
  }
  if (!isRefused(facts)) {
    const isSilent = isTimeout(connectionError)
    const Summary = isSilent ? `The agent at ${address} does not respond.` : `No agent could be reached at ${address}.`
    const Remedy = 'Check the address and the firewall. If the process is paused, resume it with kill -CONT.'
    yield { ...base, Summary, Remedy }
  } else if (local?.inUse !== undefined && listensElsewhere(facts)) {
    const Summary = `The agent runs, but is configured to listen at ${listOf(listenersOf(facts)) || 'no HTTP port'}, and not at ${address}.`
    const Remedy =
      'Set CONSUL_HTTP_ADDR to its address, or change client_addr, addresses.http or ports.http and restart the agent.'
    yield { ...base, Check: 'address', Summary, Remedy }
  } else if (local?.inUse !== undefined) {
    const Summary = `Nothing listens at ${address}, but the data directory is in use ${local.inUse}.`
    const Remedy =
      'If that is this agent, it is still starting: read its log. Otherwise give each agent its own data_dir.'
    yield { ...base, Check: 'data-dir', Summary, Remedy }
  } else if (local === undefined && facts.otherListeners?.length) {
    const Summary = `No agent listens at ${address}, but a process listens at ${listOf(facts.otherListeners)}, as an agent does whose client_addr is that address.`
    const Remedy =
      'If that is your agent, set CONSUL_HTTP_ADDR to that address, or add 127.0.0.1 to client_addr and restart it. Otherwise start the agent.'
    yield { ...base, Summary, Remedy }
  } else if (local === undefined) {
    const Remedy =
      'Start the agent, or set CONSUL_HTTP_ADDR. An agent listens only at its client_addr, by default 127.0.0.1 of its own machine or container. If it does not start, run "consul doctor -config-dir=DIR".'
    yield { ...base, Summary: `No agent listens at ${address}.`, Remedy }
  } else if (local.lastFailure !== undefined) {
    const Summary = `The agent is not running, and its last start failed: ${oneLine(local.lastFailure)}`
    yield {
      ...base,
      Summary,
      Remedy: 'Remove that cause, and start it again. "journalctl -u consul" has its whole log.',
    }
  } else {
    const Remedy = 'Start it. If it stops again, its log has the reason: journalctl -u consul.'
    yield {
      ...base,
      Summary: 'The agent is not running, and its configuration, files and ports show no cause.',
      Remedy,
      Commands: systemctl(facts, 'start'),
    }
  }
}

const withoutScheme = (address: string) => address.replace(/^\w+:\/\//, '')

function listenersOf({ local }: Facts): string[] {
  const { HTTPAddrs, HTTPSAddrs } = local?.written?.DebugConfig ?? {}
  return [...(HTTPAddrs ?? []), ...(HTTPSAddrs ?? [])].map(withoutScheme)
}

function listensElsewhere(facts: Facts): boolean {
  const address = withoutScheme(facts.address).replace(/^localhost:/, '127.0.0.1:')
  return !listenersOf(facts).some((each) => address.endsWith(each.replace(/^(?:0\.0\.0\.0|\[::\]):/, ':')))
}

export function isRefused({ connectionError }: Facts): boolean {
  return ['ECONNREFUSED', 'ENOENT'].includes(codeOf(connectionError?.cause) ?? '')
}

export const callerToken: Check = function* (facts, explained) {
  const { tokenError, isAnonymous, leader } = facts
  // Without servers, no token can be looked up.
  if (explained.has(THIS_AGENT) || !leader) return
  const base = { Severity: 'critical', Check: 'caller-token', Manual: 'guides/troubleshooting.md#acls' } as const
  const Remedy = "Set CONSUL_HTTP_TOKEN_FILE or CONSUL_HTTP_TOKEN to a token's secret ID. The file takes precedence."
  if (tokenError !== undefined && mayLackTokens(facts)) {
    yield {
      ...base,
      Severity: 'info',
      Summary: "This command's token is not accepted here, which may be because of the broken federation.",
      Evidence: [tokenError],
      Remedy: 'Run this command again once that is repaired, or with a token that this datacenter knows.',
    }
  } else if (tokenError?.includes('must be bootstrapped')) {
    const Summary = 'ACLs are enabled, but the first token has not been created.'
    yield {
      ...base,
      Summary,
      Evidence: [tokenError],
      Remedy: 'Create it with "consul acl bootstrap", and keep it safe.',
    }
  } else if (tokenError?.includes('ACL not found')) {
    const Summary =
      "This command's token does not exist: it was deleted, has expired, or is an accessor ID instead of a secret ID."
    yield { ...base, Summary, Evidence: [tokenError], Remedy }
  } else if (tokenError?.includes(DOWN_ACCESSOR)) {
    yield {
      ...base,
      Check: 'federation',
      Summary: 'No token can be checked here, because the primary datacenter cannot be reached.',
      Evidence: [tokenError],
      Remedy:
        'Check that primary_datacenter is right on the servers. If it is, check that datacenter and the path to it.',
      Manual: 'guides/datacenters.md#join-a-second-datacenter',
    }
  } else if (tokenError !== undefined) {
    yield { ...base, Summary: "The agent could not check this command's token.", Evidence: [tokenError], Remedy }
  } else if (isAnonymous) {
    const Summary = 'This command has no token, so it can examine next to nothing.'
    yield { ...base, Severity: 'warning', Summary, Evidence: ['the anonymous token lacks agent:read'], Remedy }
  }
}
