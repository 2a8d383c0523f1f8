/** `consul info`: prints the agent's statistics by section. */
import { withAgent } from '../client.ts'
import { command, fail } from '../command.ts'
import { CLIENT_FLAGS } from '../http-flags.ts'

const info = command({
  usage: 'consul info [options]',
  about: 'Prints diagnostic statistics of the agent: build, Raft, gossip, runtime and more.',
  flags: CLIENT_FLAGS,
  async run(io, flags) {
    return withAgent(io, flags, 'Error querying agent', async (consul) => {
      const { Stats: stats } = await consul.agent.self()
      if (stats === undefined) return fail(io, "Agent response did not contain 'Stats' key")
      for (const section of Object.keys(stats).sort()) {
        io.out(`${section}:`)
        const values = stats[section]
        if (typeof values !== 'object' || values === null) return fail(io, `Got invalid subkey in stats: ${section}`)
        for (const [name, value] of Object.entries(values).sort(([a], [b]) => (a < b ? -1 : 1))) {
          io.out(`\t${name} = ${value}`)
        }
      }
      return 0
    })
  },
})

export const commands = { info }
