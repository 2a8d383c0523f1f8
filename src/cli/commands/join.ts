/** `consul join`: joins the agent to a cluster. */
import { messageOf } from '../../base/message-of.ts'
import { joinRemedy } from '../../model/cluster/join-remedy.ts'
import { withAgent } from '../client.ts'
import { type Command, command, fail } from '../command.ts'
import { boolFlag } from '../flag-kinds.ts'
import { CLIENT_FLAGS, PARTITION_FLAG } from '../http-flags.ts'

const join: Command = command({
  usage: 'consul join [options] address ...',
  about:
    'Joins the agent to the cluster of the agents at the given addresses. Succeeds if at least one of them responds.',
  flags: [
    ...CLIENT_FLAGS,
    PARTITION_FLAG,
    boolFlag('wan', 'Join the WAN pool, which connects the servers of different datacenters.'),
  ],
  async run(io, flags, addresses) {
    if (addresses.length === 0) {
      const { commandHelp } = await import('../help.ts')
      return fail(io, `At least one address to join must be specified.\n\n${commandHelp('join', join, {})}`)
    }
    return withAgent(io, flags, 'Error joining', async (consul) => {
      let joined = 0
      for (const address of addresses) {
        try {
          await consul.agent.join(address, { wan: flags.wan })
          joined += 1
        } catch (error) {
          io.err(`Error joining address '${address}': ${messageOf(error)}`)
          const remedy = joinRemedy(messageOf(error))
          if (remedy !== undefined) io.err(`Hint: ${remedy}.`)
        }
      }
      if (joined === 0) return fail(io, 'Failed to join any nodes.')
      io.out(`Successfully joined cluster by contacting ${joined} nodes.`)
      return 0
    })
  },
})

export const commands = { join }
