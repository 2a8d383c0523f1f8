/** The settings of an API gateway and its routes that its tab (listeners.tsx) only names. */
import { unshown } from '../../unshown.ts'

const HEAD = ['Kind', 'Name', 'Status']

export const unshownOfGateway = (gateway: object): string[] => unshown(gateway, [...HEAD, 'Listeners'])

export const unshownOfListener = (listener: object): string[] =>
  unshown(listener, ['Name', 'Protocol', 'Port', 'Hostname', 'TLS.Certificates'])

export const unshownOfRoute = (route: object | undefined): string[] =>
  unshown(route, [
    ...HEAD,
    'Parents',
    'Hostnames',
    'Services.Name',
    'Rules.Matches',
    'Rules.Services.Name',
    'Rules.Services.Weight',
  ])
