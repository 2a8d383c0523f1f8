/** `consul maint`: controls the maintenance mode of a node or service. */

import type { Consul } from '../../api/index.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { drainIdOf, withoutMirrors } from '../../model/catalog/drain-check.ts'
import { NODE_MAINTENANCE, SERVICE_MAINTENANCE_PREFIX } from '../../model/catalog/health.ts'
import { withAgent } from '../client.ts'
import { command, fail, type Io } from '../command.ts'
import { boolFlag, stringFlag } from '../flag-kinds.ts'
import { CLIENT_FLAGS } from '../http-flags.ts'
import { listed } from '../terminal.ts'

const HINT_TIMEOUT_MS = 2_000

export const commands = {
  maint: command({
    usage: 'consul maint [options]',
    about: `Puts the agent's node, or one of its services, into maintenance mode. This adds a critical health check, which excludes it from service discovery. Maintenance mode persists across agent restarts.

Without -enable or -disable, lists what is currently in maintenance mode. To take an instance of another agent out of service, use "consul drain".`,
    flags: [
      ...CLIENT_FLAGS,
      boolFlag('disable', 'Disable maintenance mode.'),
      boolFlag('enable', 'Enable maintenance mode.'),
      stringFlag('reason', "Reason for the maintenance, stored in the check's notes."),
      stringFlag('service', 'ID of the service to act on, instead of the node.'),
    ],
    async run(io, flags) {
      const { enable = false, disable = false, reason = '', service = '' } = flags
      const conflict = conflictOf({ enable, disable, reason, service })
      if (conflict !== undefined) return fail(io, conflict)
      if (!enable && !disable) {
        return withAgent(io, flags, 'Error querying Consul agent', (consul) => list(io, consul))
      }
      const what = service === '' ? 'node' : 'service'
      const verb = enable ? 'enabling' : 'disabling'
      return withAgent(io, flags, `Error ${verb} ${what} maintenance`, async (consul) => {
        await consul.agent.maintain({ service: flags.service, enable, reason })
        const done = enable ? 'enabled' : 'disabled'
        io.out(
          service === ''
            ? `Node maintenance is now ${done}`
            : `Service maintenance is now ${done} for ${quoteGo(service)}`,
        )
        if (disable) await warnOfDrains(io, consul, service)
        return 0
      })
    },
  }),
}

function conflictOf(options: {
  enable: boolean
  disable: boolean
  reason: string
  service: string
}): string | undefined {
  if (options.enable && options.disable) return 'Only one of -enable or -disable may be provided'
  if (!options.enable && options.reason !== '') return 'Reason may only be provided with -enable'
  const either = options.enable || options.disable
  return !either && options.service !== '' ? 'Service requires either -enable or -disable' : undefined
}

async function list(io: Io, consul: Consul): Promise<number> {
  const { Config } = await consul.agent.self()
  const show = (title: string, name: string, reason: string) => {
    io.out(`${title}:`)
    io.out(listed(io, name))
    io.out(`  Reason: ${listed(io, reason)}`)
    io.out('')
  }
  for (const { CheckID, ServiceID, Notes } of withoutMirrors(Object.values(await consul.agent.checks()))) {
    if (drainIdOf(CheckID) !== undefined) continue
    if (CheckID === NODE_MAINTENANCE) show('Node', `  Name:   ${String(Config?.NodeName)}`, Notes)
    else if (CheckID.startsWith(SERVICE_MAINTENANCE_PREFIX)) show('Service', `  ID:     ${ServiceID}`, Notes)
  }
  await warnOfDrains(io, consul)
  return 0
}

/**
 * A drain is not the agent's, so ending maintenance leaves it. This is only a hint, and needs permissions and servers
 * that the command does not.
 * @param service the instance's ID, or "" for the node; undefined for all that the agent has
 */
async function warnOfDrains(io: Io, consul: Consul, service?: string): Promise<void> {
  const options = { timeoutMs: HINT_TIMEOUT_MS }
  const { value: checks } = await consul.agent
    .self(options)
    .then(({ Config }) => consul.health.node(String(Config?.NodeName), { ...options, stale: true }))
    .catch(() => ({ value: [] }))
  for (const { CheckID, ServiceID, Output } of checks) {
    const id = drainIdOf(CheckID)
    if (id === undefined || (service && ServiceID !== '' && ServiceID !== service)) continue
    const what = ServiceID === '' ? 'the node' : quoteGo(ServiceID)
    io.err(listed(io, `Warning: ${what} stays out of service until "consul drain stop ${id}". ${Output}`))
  }
}
