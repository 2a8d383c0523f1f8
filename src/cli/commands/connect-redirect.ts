/** `consul connect redirect-traffic`: installs the iptables rules of a transparent proxy. */
import { spawnSync } from 'node:child_process'
import { codeOf } from '../../base/errno.ts'
import { messageOf } from '../../base/message-of.ts'
import { withLookups } from '../client.ts'
import { command, fail, type Io } from '../command.ts'
import { DEFAULT_OUTBOUND_PORT, type ProxyPorts, proxyPorts, restoreInput } from '../envoy/redirect.ts'
import { fetchRegistration } from '../envoy/registration.ts'
import { intFlag, stringFlag, stringsFlag } from '../flag-kinds.ts'
import { CLIENT_FLAGS, NAMESPACE_FLAG, PARTITION_FLAG } from '../http-flags.ts'

const RULES_BYTES_MAX = 256 * 1024 * 1024

const redirectTraffic = command({
  usage: 'consul connect redirect-traffic [options]',
  about: `Installs iptables rules that redirect all IPv4 TCP traffic of a network namespace through its transparent proxy. Requires iptables, the capability NET_ADMIN, -proxy-uid, and either -proxy-id or -proxy-inbound-port. Run it before the proxy and the application start. The rules replace those of an earlier run.

    $ consul connect redirect-traffic -proxy-uid 1234 -proxy-id web-sidecar-proxy
    $ consul connect redirect-traffic -proxy-uid 1234 -proxy-inbound-port 20000`,
  flags: [
    ...CLIENT_FLAGS,
    NAMESPACE_FLAG,
    PARTITION_FLAG,
    stringFlag('consul-dns-ip', 'IP address of the Consul DNS server to redirect DNS queries to.'),
    intFlag('consul-dns-port', 'Port of the Consul DNS server to redirect DNS queries to.'),
    stringsFlag('exclude-inbound-port', 'Inbound port that is not redirected. May be repeated.'),
    stringsFlag('exclude-outbound-cidr', 'Destination CIDR block that is not redirected. May be repeated.'),
    stringsFlag('exclude-outbound-port', 'Outbound port that is not redirected. May be repeated.'),
    stringsFlag('exclude-uid', "User ID, besides the proxy's, whose traffic is not redirected. May be repeated."),
    stringFlag('netns', 'Path of the network namespace in which to install the rules.'),
    stringFlag('node-name', 'Node on which the proxy is registered. Used with -proxy-id.'),
    stringFlag('proxy-id', "Service ID of the proxy's registration."),
    intFlag('proxy-inbound-port', "Port of the proxy's inbound listener."),
    intFlag('proxy-outbound-port', "Port of the proxy's outbound listener.", '15001'),
    stringFlag('proxy-uid', 'User ID that the proxy runs as.'),
  ],
  parseErrorPrefix: 'Failed to parse args',
  async run(io, flags) {
    const { 'proxy-uid': proxyUid, 'proxy-id': proxyId, 'node-name': nodeName } = flags
    const inboundPort = flags['proxy-inbound-port'] ?? 0
    const outboundPort = flags['proxy-outbound-port'] || DEFAULT_OUTBOUND_PORT
    if (!proxyUid) return fail(io, '-proxy-uid is required')
    if (!proxyId && inboundPort === 0) return fail(io, 'either -proxy-id or -proxy-inbound-port are required')
    if (proxyId && (inboundPort !== 0 || outboundPort !== DEFAULT_OUTBOUND_PORT)) {
      return fail(
        io,
        '-proxy-inbound-port or -proxy-outbound-port cannot be provided together with -proxy-id: the ports are read from its registration',
      )
    }

    const apply = (ports: ProxyPorts) => {
      const redirection = {
        ...ports,
        proxyUid,
        excludedInboundPorts: [...ports.excludedInboundPorts, ...(flags['exclude-inbound-port'] ?? [])],
        excludedOutboundPorts: flags['exclude-outbound-port'] ?? [],
        excludedCidrs: flags['exclude-outbound-cidr'] ?? [],
        excludedUids: flags['exclude-uid'] ?? [],
        dns: { ip: flags['consul-dns-ip'] ?? '', port: flags['consul-dns-port'] ?? 0 },
      }
      const inNamespace = flags.netns ? ['nsenter', `--net=${flags.netns}`, '--'] : []
      try {
        const current = execute([...inNamespace, 'iptables', '-w', '-t', 'nat', '-S'], '', io)
        execute([...inNamespace, 'iptables-restore', '-w', '--noflush'], restoreInput(redirection, current), io)
      } catch (error) {
        return fail(io, `Error setting up traffic redirection rules: ${messageOf(error)}`)
      }
      io.out('Successfully applied traffic redirection rules')
      return 0
    }
    if (!proxyId) return apply({ inboundPort, outboundPort, excludedInboundPorts: [] })
    return withLookups(
      io,
      flags,
      'Failed to create configuration to apply traffic redirection rules',
      async (consul) => {
        const registration = await fetchRegistration(consul, proxyId, nodeName)
        // Only an agent exposes checks.
        const checks = registration.Proxy.Expose?.Checks && !nodeName ? await consul.agent.checks() : {}
        return apply(proxyPorts(registration, Object.values(checks)))
      },
    )
  },
})

/** @returns the program's output */
function execute([program = '', ...args]: string[], input: string, { env }: Io): string {
  const options = { input, env, encoding: 'utf8', maxBuffer: RULES_BYTES_MAX } as const
  const { status, stdout, stderr, error } = spawnSync(program, args, options)
  if (codeOf(error) === 'ENOENT') throw new Error(`${program} is not in $PATH`)
  if (status !== 0) throw new Error(`${[program, ...args].join(' ')} failed: ${stderr?.trim() || messageOf(error)}`)
  return stdout
}

export const commands = { 'connect redirect-traffic': redirectTraffic }
