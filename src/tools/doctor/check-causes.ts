/** Why a health check fails, for `consul doctor` with and without a name. */
import { SERF_HEALTH } from '../../model/catalog/health.ts'

const USE_ADDRESS = "Use an IP address, or a name that resolves on the agent's machine."
const BYPASS_PROXY =
  "Add the check's host to NO_PROXY in the agent's environment, and stop and start the agent. Or let the proxy pass the check."

/**
 * By a check's output: the cause with `%` for each of the match's groups, and the remedy. The output itself is not printed, since
 * applications write it and it may hold their secrets.
 */
const CAUSES: readonly [output: RegExp, cause: string, remedy: string][] = [
  [
    /^TTL expired/,
    'its TTL has expired',
    'The application must update the check more often than its TTL, at the agent where it is registered.',
  ],
  [
    /^HTTP \w+ \S+: (403|407) [^:()]{0,64}\(via proxy ([\w.:[\]-]+)\)/,
    "the check's request is refused with HTTP % on its way through the proxy %",
    BYPASS_PROXY,
  ],
  [
    /^HTTP \w+ \S+: (40[015]|50[0234]) [^:()]{0,64}\(via proxy ([\w.:[\]-]+)\)/,
    'the check gets HTTP % from the proxy % or from the application behind it',
    `${BYPASS_PROXY} If the status stays, read the application's log.`,
  ],
  [
    /^(?=.*proxyconnect tcp: ).* \(via proxy ([\w.:[\]-]+)\)$/,
    'the proxy % does not connect the check to the application',
    BYPASS_PROXY,
  ],
  [
    /^(?=.*context deadline exceeded).* \(via proxy ([\w.:[\]-]+)\)$/,
    'the check gets no response in time through the proxy %',
    BYPASS_PROXY,
  ],
  // The second form is Consul's.
  [
    /^(?:docker engine: |create exec failed ).*: permission denied$/,
    "the agent's user may not open the socket of the Docker engine",
    "Add the agent's user to the group of that socket, usually docker, and stop and start the agent.",
  ],
  [
    /^(?:(?:docker engine: |create exec failed ).*: dial |un(?:able to parse|supported scheme in) docker host)/,
    'the agent finds no Docker engine for the check',
    "Start the engine, or set DOCKER_HOST in the agent's environment. An agent in a container needs the engine's socket mounted.",
  ],
  [
    /^HTTP \w+ \S+: (40[13]) /,
    'the application demands credentials (HTTP %)',
    'Open that path to the agent, or set "header" in the check.',
  ],
  [
    /^HTTP \w+ \S+: (40[045]) /,
    "the application does not serve the check's request (HTTP %)",
    "Correct the check's path, method or scheme.",
  ],
  [/^HTTP \w+ \S+: (\d{3}) /, 'the application responds with HTTP %', "Read the application's log."],
  [
    /^rpc error: code = NotFound /,
    "the application's gRPC health service does not know the service that the check names",
    'In "grpc", what follows the slash is the name of a gRPC service, not a path. Correct it, or give only the host and port to check the whole server.',
  ],
  [
    /^rpc error: code = Unimplemented /,
    "the application has no gRPC health service at the check's address",
    'Add the standard health service of gRPC to the application, correct the port, or use a TCP check.',
  ],
  [
    /HTTP response to HTTPS|not look like a TLS|malformed HTTP/,
    'the check and the application speak different protocols',
    "Correct the check's scheme or port.",
  ],
  // Go puts the name server after the name.
  [
    /dial (?:tcp|udp): lookup ([\w.-]{1,253}\.consul\.?)[: ]/i,
    "the agent's machine does not resolve the check's host name %",
    'Checks use the resolver of the system, not the agent\'s own DNS. Use an IP address, or run "consul dns setup" on that machine.',
  ],
  [/dial (?:tcp|udp): lookup ([\w.-]{1,254})[: ]/, "the agent cannot resolve the check's host name %", USE_ADDRESS],
  [
    /x509|tls:/,
    'the TLS handshake with the application fails',
    'Set tls_server_name in the check, let the agent trust its CA (enable_agent_tls_for_checks), or set tls_skip_verify.',
  ],
  [/lookup |no such host/, "the agent cannot resolve the check's host name", USE_ADDRESS],
  [
    /((?:127\.0\.0\.1|\[::1\]):\d+): connect: connection refused/,
    "nothing listens at % on the agent's own machine",
    'Start the application. If it runs in another container or machine than the agent, give the check that address.',
  ],
  [
    /connection refused/,
    "nothing listens at the check's address",
    "Start the application, and compare the address on which it listens with the check's.",
  ],
  [
    /timeout|timed out|deadline exceeded|no route|unreachable/i,
    'the check gets no response in time',
    'Check that the agent can reach that address, or raise "timeout" in the check.',
  ],
  [
    /executable file not found|no such file|permission denied|exec format/i,
    "the agent cannot run the check's command",
    'Give "args" one word per element, and let the agent\'s user run the program.',
  ],
  [
    /^$/,
    'the check has no result yet, or has reported a failure without a note',
    'A check is critical until its first result. One with a TTL or a lease has the status that the application last sent, so read the log of that. Any other that was registered through the catalog is not run by any agent.',
  ],
]

/** Both are absent if the output is of no known kind. */
export function causeOf({ CheckID, Output }: { CheckID: string; Output: string }): { cause?: string; remedy?: string } {
  const found = CheckID === SERF_HEALTH ? undefined : CAUSES.find(([pattern]) => pattern.test(Output))
  if (found === undefined) return {}
  const [pattern, cause, remedy] = found
  const groups = pattern.exec(Output)!.slice(1)
  return { cause: cause.replaceAll('%', () => groups.shift() ?? ''), remedy }
}

/** The cause that all have, if there is one, and each remedy once. */
export function summarize(causes: readonly ReturnType<typeof causeOf>[]): { cause?: string; remedies: string[] } {
  const remedies = [...new Set(causes.flatMap(({ remedy }) => remedy ?? []))]
  const cause = causes[0]?.cause
  return causes.every((each) => each.cause === cause) ? { cause, remedies } : { remedies }
}
