/** What a peering's fields say about its health and its role. */
import type { Peering } from '../../../src/api/index.ts'

/** Most urgent first. */
export const STATES = ['FAILING', 'TERMINATED', 'PENDING', 'ESTABLISHING', 'DELETING', 'ACTIVE'] as const
export type State = (typeof STATES)[number]

export function isState(state: string): state is State {
  return STATES.some((each) => each === state)
}

/** An active peering with an error has a stream, but fails to replicate something. */
export function healthOf({ State, StreamStatus }: Peering): 'critical' | 'warning' | 'passing' | 'none' {
  if (State === 'FAILING') return 'critical'
  if (State === 'ACTIVE') return StreamStatus?.LastError ? 'warning' : 'passing'
  return State === 'TERMINATED' ? 'warning' : 'none'
}

export function urgencyOf(peering: Peering): number {
  const { State } = peering
  if (State === 'ACTIVE' && healthOf(peering) === 'warning') return STATES.indexOf('FAILING') + 0.5
  return isState(State) ? STATES.indexOf(State) : STATES.length
}

/** The cluster that established the peering dials. Only it has the ID and addresses from the other's token. */
export function isDialer({ PeerID, PeerServerAddresses }: Peering): boolean {
  return Boolean(PeerID || PeerServerAddresses?.length)
}
