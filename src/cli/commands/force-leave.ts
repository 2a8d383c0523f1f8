/** `consul force-leave`: marks a failed member as left. */
import { withAgent } from '../client.ts'
import { type Command, command, fail } from '../command.ts'
import { boolFlag } from '../flag-kinds.ts'
import { CLIENT_FLAGS, PARTITION_FLAG } from '../http-flags.ts'

const forceLeave: Command = command({
  usage: 'consul force-leave [options] name',
  about:
    'Marks a failed member as left, so that agents stop trying to reconnect to it. A member that is still running will rejoin.',
  flags: [
    ...CLIENT_FLAGS,
    PARTITION_FLAG,
    boolFlag('prune', 'Remove the member from the member list entirely.'),
    boolFlag('wan', "Apply only to the WAN pool, not to the member's own datacenter."),
  ],
  async run(io, flags, names) {
    const [name] = names
    if (name === undefined || names.length > 1) {
      const { commandHelp } = await import('../help.ts')
      return fail(
        io,
        `A single node name must be specified to force leave.\n\n${commandHelp('force-leave', forceLeave, {})}`,
      )
    }
    return withAgent(io, flags, 'Error force leaving', async (consul) => {
      await consul.agent.forceLeave(name, { prune: flags.prune, wan: flags.wan })
      return 0
    })
  },
})

export const commands = { 'force-leave': forceLeave }
