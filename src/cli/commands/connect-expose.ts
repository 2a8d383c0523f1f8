/** `consul connect expose`: exposes a mesh service through an ingress gateway. */
import { ApiError, type Consul } from '../../api/index.ts'
import { messageOf } from '../../base/message-of.ts'
import { withAgent } from '../client.ts'
import { command, fail } from '../command.ts'
import { intFlag, stringFlag, stringsFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'

interface Listener {
  Port: number
  Protocol: string
  Services: { Name: string; Hosts?: string[] }[]
}

const KIND = 'ingress-gateway' as const

const expose = command({
  usage: 'consul connect expose [options]',
  about:
    'Exposes a mesh service through an ingress gateway: adds it to a listener of the gateway, and creates an intention that allows the gateway to connect to it.',
  flags: [
    ...HTTP_FLAGS,
    stringsFlag('host', 'Additional host name that the gateway routes to the service. May be repeated.'),
    stringFlag('ingress-gateway', 'Name of the ingress gateway. Required.'),
    intFlag('port', 'Port that the gateway listens on. Required.'),
    stringFlag('protocol', 'Protocol of the service.', '"tcp"'),
    stringFlag('service', 'Name of the service to expose. Required.'),
  ],
  parseErrorPrefix: 'Failed to parse args',
  run: (io, flags) =>
    withAgent(
      io,
      flags,
      'Error exposing the service',
      async (consul) => {
        const { service = '', 'ingress-gateway': gateway = '', port = 0, protocol = 'tcp', host: Hosts = [] } = flags
        if (service === '') return fail(io, 'A service name must be given via the -service flag.')
        if (gateway === '') return fail(io, 'An ingress gateway service must be given via the -ingress-gateway flag.')
        if (port === 0) return fail(io, 'A port must be provided via the -port flag.')
        let entry: { ModifyIndex?: number; Listeners?: Listener[] | null }
        try {
          entry = await entryOf(consul, gateway)
        } catch (error) {
          return fail(io, `Error fetching existing ingress gateway configuration: ${messageOf(error)}`)
        }
        const listeners = entry.Listeners ?? []
        const listener = listeners.find(({ Port }) => Port === port)
        if (listener !== undefined && listener.Protocol !== protocol) {
          const other = JSON.stringify(listener.Protocol)
          return fail(io, `Listener on port ${port} already configured with conflicting protocol ${other}`)
        }
        const exposed = { Name: service, ...(Hosts.length > 0 && { Hosts }) }
        const others = (listener?.Services ?? []).filter(({ Name }) => Name !== service)
        if (others.length < (listener?.Services ?? []).length) {
          io.out(`Updating service definition for ${JSON.stringify(service)} on listener with port ${port}`)
        }
        const changed: Listener = { ...listener, Port: port, Protocol: protocol, Services: [...others, exposed] }
        const Listeners =
          listener === undefined ? [...listeners, changed] : listeners.with(listeners.indexOf(listener), changed)
        const next = { ...entry, Kind: KIND, Name: gateway, Listeners }
        if (!(await consul.config.set(next, { cas: entry.ModifyIndex ?? 0 }))) {
          return fail(io, 'Ingress config entry was changed while attempting to update, please try again.')
        }
        io.out(`Successfully updated config entry for ingress service ${JSON.stringify(gateway)}`)
        const pair = `${JSON.stringify(gateway)} -> ${JSON.stringify(service)}`
        if ((await consul.intention.getExact(gateway, service))?.Action === 'allow') {
          io.out(`Intention already exists for ${pair}`)
          return 0
        }
        await consul.intention.upsert(gateway, service, { Action: 'allow' })
        io.out(`Successfully set up intention for ${pair}`)
        return 0
      },
      'Error initializing client',
    ),
})

async function entryOf(consul: Consul, gateway: string) {
  try {
    return (await consul.config.get(KIND, gateway)).value
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return {}
    throw error
  }
}

export const commands = { 'connect expose': expose }
