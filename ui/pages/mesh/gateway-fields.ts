/** The settings of a gateway and its routes that its tab only names. */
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

/** For the table of an ingress or terminating gateway's services (gateway-services.tsx). */
export const unshownOfLinked = (gateway: object | undefined): string[] =>
  unshown(gateway, [
    ...HEAD,
    ...['Port', 'Protocol', 'Services.Name', 'Services.Hosts'].map((name) => `Listeners.${name}`),
    ...['Name', 'CAFile', 'CertFile', 'KeyFile', 'SNI'].map((name) => `Services.${name}`),
  ])
