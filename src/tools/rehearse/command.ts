/** `consul migrate rehearse`: its flags, output and exit codes. */
import { ApiDecodeError, ApiError } from '../../api/transport/client.ts'
import { attempt } from '../../base/attempt.ts'
import { messageOf } from '../../base/message-of.ts'
import { PORT_MAX, splitHostPort } from '../../base/net/host-port.ts'
import { connectOptions } from '../../cli/client.ts'
import { command, fail } from '../../cli/command.ts'
import { boolFlag, intFlag, stringFlag } from '../../cli/flag-kinds.ts'
import { CLIENT_FLAGS } from '../../cli/http-flags.ts'
import { printPainted } from '../../cli/paint.ts'
import { withProgress } from '../../cli/progress.ts'
import { KEY_FILE_FLAG } from '../../cli/snapshot-file.ts'
import { printJson } from '../../cli/terminal.ts'
import { BULK_RATE } from '../../cli/throttle.ts'
import { formatVerdict, verdictOf } from './verdict.ts'

const SAMPLE = 200

export const commands = {
  'migrate rehearse': command({
    usage: 'consul migrate rehearse [options] [CONFIG_DIR...]',
    about: `Tries Proconsul on the data of a running Consul datacenter, and changes nothing. It loads a snapshot into the memory of this process, and asks both the same questions: services, health, nodes, DNS names, keys, config entries, discovery chains, intentions, prepared queries, and what each token may do. It includes "consul migrate check", which also reads the configuration directories.

    $ consul migrate rehearse -http-addr=10.0.0.1:8500 /etc/consul.d

With ACLs, it needs a management token. The report has no secret and no stored value, so it can go into a bug report. The exit code is 0 if nothing needs attention, 2 if something does, and 1 for an error.`,
    flags: [
      ...CLIENT_FLAGS,
      stringFlag('snapshot', 'A recent backup of this datacenter to load. By default, Consul takes a new snapshot.'),
      KEY_FILE_FLAG,
      stringFlag('log', "File with an agent's debug log. The reads that it shows are compared too."),
      stringFlag('dns-addr', "The agent's DNS address as host:port. By default, its DNS port at the HTTP address."),
      intFlag(
        'rate',
        "The most requests per second to send to Consul. The agent's limits lower it.",
        String(BULK_RATE),
      ),
      intFlag('sample', 'The most questions of each kind; 0 asks all.', String(SAMPLE)),
      boolFlag('show-names', 'Show an example of each unexplained difference. Its URL may contain a secret.'),
      stringFlag('format', 'Output format: "pretty" or "json".', '"pretty"'),
    ],
    async run(io, flags, configPaths) {
      const { format = 'pretty', rate = BULK_RATE, sample = SAMPLE } = flags
      if (!['pretty', 'json'].includes(format)) return fail(io, `Invalid format "${format}": must be pretty or json`)
      if (rate < 1) return fail(io, '-rate must be at least 1')
      if (sample < 0) return fail(io, '-sample must not be negative')
      const dns = attempt(() => splitHostPort(flags['dns-addr'] ?? ''))
      if (flags['dns-addr'] && !(dns?.host && dns.port <= PORT_MAX)) return fail(io, '-dns-addr must be host:port')
      if (configPaths.some((path) => /^-|\.snap(\.enc)?$/.test(path)))
        return fail(io, 'The arguments are configuration directories, after all flags. Pass a backup as -snapshot=FILE')
      const { rehearse } = await import('./rehearse.ts')
      let describe = () => "Reading the agent's settings"
      const onStep = (step: () => string) => {
        describe = step
      }
      const files = { snapshotFile: flags.snapshot, keyFile: flags['encryption-key-file'], logFile: flags.log }
      const limits = { rate, sample: sample || Number.POSITIVE_INFINITY }
      const run = () =>
        rehearse({ connection: connectOptions(flags, io), ...files, ...limits, configPaths, dns, onStep })
      try {
        const verdict = verdictOf(await withProgress(io, () => describe(), run), flags['show-names'] === true)
        if (format === 'json') printJson(io, verdict)
        else printPainted(io, (paint) => formatVerdict(verdict, paint))
        return verdict.Findings.length > 0 ? 2 : 0
      } catch (error) {
        return fail(io, `Error rehearsing the migration: ${reasonOf(error)}`)
      }
    },
  }),
}

/** Leaves out the body of a response, which may quote a secret. */
function reasonOf(error: unknown): string {
  if (error instanceof ApiDecodeError) return 'the address is not that of a Consul agent'
  if (!(error instanceof ApiError)) return messageOf(error)
  if (error.status === 403) return 'permission denied: pass a management token in CONSUL_HTTP_TOKEN or -token-file'
  return `the agent responded with status ${error.status}; "consul doctor" may find the cause`
}
