/** A program written against the release 106a146. `npm run types` compiles it. Never change it to make that pass. */
import { type Agent, type Args, startAgent } from 'proconsul'
import {
  type AnnounceOptions,
  type Consul,
  type Held,
  HistoryGoneError,
  type KVChange,
  type KVOp,
  LockConflict,
  type TxnOp,
  type TxnResponse,
} from 'proconsul/api'
import { connect, TransportError } from 'proconsul/client'

export async function indexOf({ DirEnt }: Args<'KVS.Apply'>): Promise<string> {
  const agent: Agent = await startAgent()
  const args: Args<'KVS.Apply'> = { Op: 'set', DirEnt, WantIndex: false, ExpireAfter: 1e9 }
  const plain: boolean | number = await agent.call('KVS.Apply', args)
  const reply = await agent.call('KVS.Apply', { Op: 'set', DirEnt, WantIndex: true })
  return typeof reply === 'number' ? reply.toFixed() : String(plain)
}

export async function copy(consul: Consul): Promise<TxnResponse> {
  const { value: pairs } = await consul.kv.list('a/')
  const ops = pairs.map(({ Key, Value, Flags }): KVOp => ({ Verb: 'set', Key: `b/${Key}`, Value, Flags }))
  const marker: TxnOp = { KV: { Verb: 'set', Key: 'copied', Flags: 2n ** 63n, ExpireAfter: '1h' } }
  return consul.txn([...ops.map((KV) => ({ KV })), marker, { KV: { Verb: 'set', Key: 'c', Flags: 1 } }])
}

export const flagsOf = ({ Flags = 0 }: KVOp): bigint => (typeof Flags === 'bigint' ? Flags : BigInt(Flags))

export async function lead(options: AnnounceOptions, apply: (change: KVChange, token?: number) => void): Promise<void> {
  const consul = connect({ tokenFile: 'token' })
  await using announced = await consul.announce({ Name: 'worker', ID: 'worker-a' }, options)
  const session = await consul.hold({ Name: announced.id, TTL: '15s', LockDelay: '0s' })
  try {
    const held: Held | null = await consul.lock('leader', { session: session.id, signal: session.lost })
    const after = await consul.kv.position('a/')
    for await (const change of consul.kv.changes('a/', { after, signal: held?.lost })) apply(change, held?.fencingToken)
  } catch (error) {
    if (error instanceof HistoryGoneError) console.log(error.oldestIndex)
    else if (!(error instanceof LockConflict || error instanceof TransportError)) throw error
  } finally {
    await session.release()
  }
}
