/** `consul troubleshoot`: diagnoses connectivity problems. */
import { connect } from 'node:net'
import { systemErrorMessage } from '../../base/errno.ts'
import { command, fail, group } from '../command.ts'
import { stringFlag } from '../flag-kinds.ts'

/** DNS, HTTP, HTTPS, gRPC, gRPC with TLS, LAN gossip, WAN gossip, server RPC. */
const DEFAULT_PORTS = ['8600', '8500', '8501', '8502', '8503', '8301', '8302', '8300']
const TIMEOUT_MS = 5_000

const ports = command({
  usage: 'consul troubleshoot ports [options]',
  about: `Checks which TCP ports of a server are reachable from this machine. Tests Consul's default ports unless -ports is given.

    $ consul troubleshoot ports -host 10.0.0.5
    $ consul troubleshoot ports -host 10.0.0.5 -ports 8500,8501`,
  flags: [
    stringFlag('host', 'Host name or address of the server. Defaults to the host in CONSUL_HTTP_ADDR.'),
    stringFlag('ports', 'Comma-separated ports to check.'),
  ],
  async run(io, flags) {
    const host = hostOf(flags.host || io.env.CONSUL_HTTP_ADDR || '')
    if (host === '') return fail(io, '-host is required unless CONSUL_HTTP_ADDR is set')
    const requested = flags.ports ? flags.ports.split(',').map((port) => port.trim()) : DEFAULT_PORTS
    const invalid = requested.find((port) => !/^\d{1,5}$/.test(port) || Number(port) > 65_535 || Number(port) === 0)
    if (invalid !== undefined)
      return fail(io, `Invalid port ${JSON.stringify(invalid)}: expected a number from 1 to 65535`)
    const attempts = requested.map((port) => ({ port, failure: tryPort(host, Number(port)) }))
    for (const { port, failure } of attempts) {
      const reason = await failure
      io.out(`TCP: Port ${port} on ${host} is ${reason === undefined ? 'open' : `closed: ${reason}`}`)
    }
    return 0
  },
})

/** Extracts the host from an address that may include a scheme, port and path. */
function hostOf(address: string): string {
  const authority = address.replace(/^[a-z]+:\/\//i, '').replace(/\/.*/s, '')
  const bracketed = /^\[([^\]]*)\]/.exec(authority)
  if (bracketed !== null) return bracketed[1]!
  // More than one colon means an IPv6 address without a port.
  return /^[^:]*:\d*$/.test(authority) ? authority.slice(0, authority.indexOf(':')) : authority
}

/** @returns the connection error, or undefined if the port is open */
function tryPort(host: string, port: number): Promise<string | undefined> {
  return new Promise((done) => {
    const socket = connect({ host, port, timeout: TIMEOUT_MS })
    const end = (failure?: string) => {
      socket.destroy()
      done(failure)
    }
    socket.once('connect', () => end())
    socket.once('timeout', () => end('timed out'))
    socket.once('error', (error) => end(systemErrorMessage(error)))
  })
}

export const commands = {
  troubleshoot: group(
    'consul troubleshoot <subcommand> [options]',
    `Diagnoses network and service mesh connectivity problems.

    $ consul troubleshoot ports -host 10.0.0.5
    $ consul troubleshoot upstreams
    $ consul troubleshoot proxy -upstream-envoy-id db

Each subcommand has its own help.`,
  ),
  'troubleshoot ports': ports,
}
