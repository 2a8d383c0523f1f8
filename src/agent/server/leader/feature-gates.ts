/** Stores `feature_gates.bootstrap` unless a gate was ever set, once every server supports feature gates. */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { lacksFeature, type TaggedMember } from '../../../core/gossip/feature-support.ts'
import { gatesCommand, storedGates } from '../../../core/store/feature-gates.ts'
import type { Store } from '../../../core/store/store.ts'
import type { GateSettings } from '../../../model/cluster/feature-gates.ts'
import type { Replica } from '../../raft/replica.ts'
import type { Duty } from './leadership.ts'

export interface FeatureGatesDeps {
  bootstrap: GateSettings
  store: Pick<Store, 'read'>
  propose: Replica['propose']
  /** Orders the write with those of operators. */
  serialize<T>(run: () => Promise<T>): Promise<T>
  members(): readonly TaggedMember[]
  log: Log
}

/** Call `recheck` when the servers have changed. */
export function featureGatesDuty(deps: FeatureGatesDeps): Duty & { recheck(): void } {
  const { bootstrap, store, propose, serialize, members, log } = deps
  let leading = false
  const isDue = () =>
    leading &&
    Object.keys(bootstrap).length > 0 &&
    store.read(storedGates).index === 0 &&
    !members().some((server) => lacksFeature(server, 'feature-gates'))

  function recheck(): void {
    if (!isDue()) return
    serialize(async () => isDue() && propose(gatesCommand(bootstrap))).catch((error: unknown) =>
      log.warn('failed to store feature_gates.bootstrap; the next leader will retry', { error: messageOf(error) }),
    )
  }

  return {
    recheck,
    start() {
      leading = true
      recheck()
    },
    stop() {
      leading = false
    },
  }
}
