/** `consul status`: the state of a datacenter on one screen. */
import { withAgent } from '../../../cli/client.ts'
import { command, fail } from '../../../cli/command.ts'
import { boolFlag, stringFlag } from '../../../cli/flag-kinds.ts'
import { CLIENT_FLAGS, SERVER_FLAGS } from '../../../cli/http-flags.ts'
import { printPainted } from '../../../cli/paint.ts'
import { printJson } from '../../../cli/terminal.ts'
import { formatStatus } from './format.ts'
import { readStatus } from './status.ts'

const EXIT_CODES = { passing: 0, unchecked: 1, warning: 2, critical: 2 } as const

export const commands = {
  status: command({
    usage: 'consul status [options]',
    about: `Shows the state of a datacenter on one screen: the leader and the servers, the other datacenters and replication from the primary, failing services and nodes with the output of their checks, what is in maintenance, the next certificate to expire, the last backup, and the product and version that the agents run. It judges them as the web UI's overview does.

    $ consul status

The token needs operator:read, agent:read, and read access to all nodes and services. The exit code is 0 if nothing needs attention, and 2 if something does. It is 1 for an error, and also if nothing is known to be wrong but the servers or the health checks could not be read.`,
    flags: [
      ...CLIENT_FLAGS,
      SERVER_FLAGS[0],
      boolFlag('federation', 'Check the other datacenters and replication too.', 'true'),
      stringFlag('format', 'Output format: "pretty" or "json".', '"pretty"'),
    ],
    async run(io, flags, args) {
      const format = flags.format ?? 'pretty'
      if (!['pretty', 'json'].includes(format)) return fail(io, `Invalid format "${format}": must be pretty or json`)
      if (args.length > 0) return fail(io, 'This command takes no arguments')
      let code = 1
      // The status has its own list of what could not be read, so the command counts as a success here.
      const failure = await withAgent(
        io,
        flags,
        'Error reading the status',
        async (consul) => {
          const nowMs = Date.now()
          const status = await readStatus(consul, !flags.datacenter, nowMs, { federation: flags.federation })
          if (format === 'json') printJson(io, status)
          else printPainted(io, (paint) => formatStatus(status, nowMs, paint))
          code = EXIT_CODES[status.Status]
          return 0
        },
        undefined,
        { looksUp: true },
      )
      return failure || code
    },
  }),
}
