/** What a peering's fields say about its health and its role. */
import type { Peering } from '../../../src/api/index.ts'
import { healthOfPeering } from '../../../src/api/overview/assess.ts'

/** Most urgent first. */
export const STATES = ['FAILING', 'TERMINATED', 'PENDING', 'ESTABLISHING', 'DELETING', 'ACTIVE'] as const
export type State = (typeof STATES)[number]

export function isState(state: string): state is State {
  return STATES.some((each) => each === state)
}

export function urgencyOf(peering: Peering): number {
  const { State } = peering
  if (State === 'ACTIVE' && healthOfPeering(peering) === 'warning') return STATES.indexOf('FAILING') + 0.5
  return isState(State) ? STATES.indexOf(State) : STATES.length
}

/** The cluster that established the peering dials. Only it has the ID and addresses from the other's token. */
export function isDialer({ PeerID, PeerServerAddresses }: Peering): boolean {
  return Boolean(PeerID || PeerServerAddresses?.length)
}
