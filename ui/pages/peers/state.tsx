/** The state of a peering, as a status. */

import type { Peering } from '../../../src/api/index.ts'
import { healthOfPeering } from '../../../src/api/overview/assess.ts'
import { Status } from '../../components/kit/index.ts'
import { isState } from './model.ts'
import { useTexts } from './texts.ts'

export function PeerState({ peering }: { peering: Peering }) {
  const { State } = peering
  const texts = useTexts()
  return <Status health={healthOfPeering(peering)}>{isState(State) ? texts.states[State] : State}</Status>
}
