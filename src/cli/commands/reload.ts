/** `consul reload`: makes the agent reload its configuration. */
import { withAgent } from '../client.ts'
import { command } from '../command.ts'
import { CLIENT_FLAGS } from '../http-flags.ts'

export const commands = {
  reload: command({
    usage: 'consul reload',
    about:
      'Makes the agent reload its configuration files. Services, checks, watches, node metadata, the log level and some other settings are reloadable; the rest require a restart. If the configuration is invalid, nothing changes.',
    flags: CLIENT_FLAGS,
    run: (io, flags) =>
      withAgent(io, flags, 'Error reloading', async (consul) => {
        await consul.agent.reload()
        io.out('Configuration reload triggered')
        return 0
      }),
  }),
}
