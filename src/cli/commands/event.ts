/** `consul event`: fires a user event. */
import { withAgent } from '../client.ts'
import { type Command, command, fail } from '../command.ts'
import { filtersError } from '../event-filters.ts'
import { stringFlag } from '../flag-kinds.ts'
import { CLIENT_FLAGS } from '../http-flags.ts'

const event: Command = command({
  usage: 'consul event [options] [payload]',
  about: 'Fires a user event with a name and an optional payload to the agents of the datacenter.',
  flags: [
    ...CLIENT_FLAGS,
    stringFlag('name', 'Name of the event. Required.'),
    stringFlag('node', 'Deliver only to nodes whose name matches this regular expression.'),
    stringFlag('service', 'Deliver only to nodes with a service that matches this regular expression.'),
    stringFlag(
      'tag',
      'Deliver only to nodes whose service has a tag that matches this regular expression. Requires -service.',
    ),
  ],
  async run(io, flags, args) {
    const { name = '', node = '', service = '', tag = '' } = flags
    const withHelp = async (message: string) => {
      const { commandHelp } = await import('../help.ts')
      return fail(io, `${message}\n\n${commandHelp('event', event, {})}`)
    }
    if (name === '') return withHelp('Event name must be specified')
    const invalid = filtersError({ node, service, tag })
    if (invalid !== undefined) return fail(io, invalid)
    if (args.length > 1) return withHelp('Too many command line arguments.')
    return withAgent(io, flags, 'Error firing event', async (consul) => {
      const { ID } = await consul.event.fire({ name, payload: args[0], node, service, tag })
      io.out(`Event ID: ${ID}`)
      return 0
    })
  },
})

export const commands = { event }
