/** `consul leave`: makes the agent leave the cluster and shut down. */
import { withAgent } from '../client.ts'
import { type Command, command } from '../command.ts'
import { CLIENT_FLAGS } from '../http-flags.ts'

const leave: Command = command({
  usage: 'consul leave [options]',
  about: 'Makes the agent leave the cluster gracefully and shut down.',
  flags: CLIENT_FLAGS,
  async run(io, flags, args) {
    if (args.length > 0) {
      io.err(`Error found unexpected args: [${args.join(' ')}]`)
      const { commandHelp } = await import('../help.ts')
      io.out(commandHelp('leave', leave, {}))
      return 1
    }
    return withAgent(io, flags, 'Error leaving', async (consul) => {
      await consul.agent.leave()
      io.out('Graceful leave complete')
      return 0
    })
  },
})

export const commands = { leave }
