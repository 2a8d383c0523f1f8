/** Drives the expiry of keys (core/leader/kv-expiry.ts). It runs on every server, and proposes on the leader. */

import { concernsExpiry, KeyExpiry } from '../../../core/leader/kv-expiry.ts'
import type { Env } from '../../../core/methods/table.ts'
import { drive } from '../../../host/drive.ts'
import type { Host } from '../../../host/host.ts'
import type { RaftState } from '../../raft/open.ts'
import type { Duty } from './leadership.ts'

export interface KeyExpiryDeps {
  config: { datacenter: string }
  host: Pick<Host, 'now' | 'date' | 'wake' | 'soon' | 'metrics'>
}

export interface KeyExpiryDuty extends Duty {
  /** For the methods that write keys. */
  env: NonNullable<Env['expiry']>
  /** Stops permanently. */
  end(): void
}

export function keyExpiryDuty(
  { config, host }: KeyExpiryDeps,
  { store, replica }: Pick<RaftState, 'store' | 'replica'>,
): KeyExpiryDuty {
  const core = new KeyExpiry(store, config.datacenter)
  host.metrics.gauge('kvs.expiring', () => core.size())
  const driven = drive(core, host, ({ id, command }) => {
    replica.propose(command).then(
      ({ result }) => {
        const isApplied = result.kind === 'txn' && result.response.Errors === null
        driven.send({ kind: 'outcome', id, outcome: isApplied ? 'applied' : 'conflict' })
      },
      () => driven.send({ kind: 'outcome', id, outcome: 'failed' }),
    )
  })
  const replaced = () => driven.send({ kind: 'replaced', date: host.date() })
  const subscriptions = [
    store.onReplace(replaced),
    store.onCommit(({ changes }) => {
      if (changes.some(concernsExpiry)) driven.send({ kind: 'commit', changes })
    }),
  ]
  replaced()
  return {
    start: () => driven.send({ kind: 'lead' }),
    stop: () => driven.send({ kind: 'follow' }),
    env: {
      clock: () => core.clock(host.now()),
      isWriting: (key) => core.isWriting(key),
      writing(keys, outcome) {
        const written = () => driven.send({ kind: 'written', keys })
        driven.send({ kind: 'writing', keys })
        outcome.then(written, written)
      },
    },
    end() {
      for (const cancel of subscriptions) cancel()
      driven.stop()
      core.close()
    },
  }
}
