/**
 * Ports that the installed program may not bind, usually because an upgrade has replaced a file that had
 * CAP_NET_BIND_SERVICE. A listener that is handed over needs no permission, so a restart can hide the loss.
 */
import { mayBind } from '../../host/net/bind-permission.ts'
import { openListeners } from '../../host/net/kept-sockets.ts'

const remedy = () =>
  `Run "setcap cap_net_bind_service=+ep ${process.execPath}", which every upgrade undoes, or set AmbientCapabilities=CAP_NET_BIND_SERVICE in the agent's systemd unit and restart the unit`

/** For the check before a restart. @param address the one that must be bound anew, with its port */
export function forbiddenPortError(address: string): Error {
  return new Error(`it lacks the permission to bind ${address}. ${remedy()}`)
}

/** For the restarted program, since the previous one may be a release that passes on no warning of the check. */
export async function forbiddenPortWarnings(): Promise<string[]> {
  const ports = new Set<number>()
  for (const { network, requested, bound } of openListeners()) {
    if (network === 'stream' && requested.port > 0 && !(await mayBind(bound))) ports.add(bound.port)
  }
  if (ports.size === 0) return []
  const which = `${ports.size === 1 ? 'port' : 'ports'} ${[...ports].sort((a, b) => a - b).join(', ')}`
  return [
    `the agent has kept ${which}, but the installed version lacks the permission to bind there, and would fail at the next boot or start. ${remedy()}`,
  ]
}
