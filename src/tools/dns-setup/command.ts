/** `consul dns setup`: its flags. */
import { messageOf } from '../../base/message-of.ts'
import { command, fail, group } from '../../cli/command.ts'
import { boolFlag, FORMAT, stringFlag, stringsFlag } from '../../cli/flag-kinds.ts'
import { CLIENT_FLAGS } from '../../cli/http-flags.ts'

export const commands = {
  dns: group('consul dns <subcommand> [options]', "Connects this host's resolver to the agent's DNS server."),
  'dns setup': command({
    usage: 'consul dns setup [options]',
    about: `Makes names such as web.service.consul resolve on this host, through systemd-resolved or dnsmasq. Without -apply, it only prints its plan.

    $ consul dns setup -containers
    $ sudo consul dns setup -containers -apply

It writes only files of its own, verifies that the agent's names resolve and one other name still does, and undoes its changes if not. It never edits /etc/resolv.conf or the settings of a container engine. Where it cannot help, it prints the steps, and exits with 1.

The agent must be running. No token is needed, but without agent:read a DNS port other than 8600 has to be given as -dns-addr. In JSON, "Result" is planned, refused, applied, unchanged, removed, rolled-back or failed.`,
    flags: [
      ...CLIENT_FLAGS,
      boolFlag('apply', 'Make the changes. This needs root.'),
      boolFlag('undo', 'Remove all that -apply has set up. This needs root.'),
      boolFlag('containers', "Also serve this host's containers. Later runs keep that, unless it is set to false."),
      stringsFlag('bridge', 'With -containers: a bridge of containers that has a custom name. May be repeated.'),
      stringFlag('dns-addr', "The agent's DNS address as IP:port. By default, what the agent says, or 127.0.0.1:8600."),
      stringsFlag('domain', "A domain to forward. By default, the agent's. May be repeated."),
      stringFlag('check-name', 'A name outside of that domain, which must still resolve. By default, example.com.'),
      FORMAT,
    ],
    async run(io, flags, rest) {
      const [{ parseAddress }, { isDomain, isInterfaceName, normalDomain }, { runSetup }] = await Promise.all([
        import('./find-agent.ts'),
        import('./plan.ts'),
        import('./run.ts'),
      ])
      const { format = 'pretty', containers, bridge: bridges = [], 'check-name': otherName } = flags
      const domains = (flags.domain ?? []).map(normalDomain)
      const address = parseAddress(flags['dns-addr'] ?? '')
      const action = flags.undo ? 'undo' : flags.apply ? 'apply' : 'plan'
      if (rest.length > 0) return fail(io, `Too many arguments (expected 0, got ${rest.length})`)
      if (!['pretty', 'json'].includes(format)) return fail(io, `Invalid format "${format}": must be pretty or json`)
      if (flags.apply && flags.undo) return fail(io, 'Pass either -apply or -undo')
      if (flags['dns-addr'] !== undefined && address === undefined) return fail(io, '-dns-addr must be IP:port')
      if (!domains.every(isDomain)) return fail(io, '-domain must be a domain name, such as consul')
      if (otherName !== undefined && !isDomain(normalDomain(otherName)))
        return fail(io, '-check-name must be a host name')
      if (!bridges.every(isInterfaceName)) return fail(io, '-bridge must be the name of a network interface')
      if (bridges.length > 0 && !containers) return fail(io, '-bridge needs -containers')
      if (action !== 'plan' && process.getuid?.() !== 0) return fail(io, `Run this as root, or without -${action}`)
      const options = { containers, bridges, address, domains, otherName, isJson: format === 'json', http: flags }
      return runSetup(io, { action, ...options }).catch((error: unknown) =>
        fail(io, `Error setting up DNS: ${messageOf(error)}`),
      )
    },
  }),
}
