/** A program written against the release 575b3e4. `npm run types` compiles it. Never change it to make that pass. */
import { type Agent, type Args, type Caller, type Method, type Methods, type Reply, startAgent } from 'proconsul'
import {
  type AclTokenWish,
  type Announced,
  type ClientOptions,
  type Consul,
  fetchTransport,
  follow,
  type HeldSession,
  type KVOp,
  type TxnAnswer,
} from 'proconsul/api'
import { type ConnectOptions, connect } from 'proconsul/client'
import { joinMesh } from 'proconsul/connect'
import { startTestAgent } from 'proconsul/testing'

const DirEnt = {
  Key: 'a',
  Value: new Uint8Array(),
  Flags: 0n,
  LockIndex: 0,
  Session: '',
  CreateIndex: 0,
  ModifyIndex: 0,
}

function logged<M extends Method>(caller: Caller, method: M, args: Args<M>): Promise<Reply<M>> {
  console.log(method)
  return caller.call(method, args)
}

export async function embed(args: Args<'KVS.Apply'>, reply: Methods['KVS.Apply']['reply']): Promise<boolean[]> {
  const agents: Agent[] = [await startAgent({ dev: true }), await startTestAgent()]
  const agent = agents[0]!
  const caller: Caller = { call: (method, given) => agent.call(method, given), peek: () => undefined }
  return [
    await agent.call('KVS.Apply', { Op: 'cas', DirEnt }),
    await agent.call('KVS.Apply', args),
    await logged(agent, 'KVS.Apply', args),
    await caller.call('KVS.Apply', args),
    agent.peek('KVS.Get', { Key: 'a' })?.Entries?.length === 1,
    reply,
  ]
}

export function addressOf(options: ClientOptions | ConnectOptions): string {
  return options.address ?? '127.0.0.1:8500'
}

export const flagsOf = (op: KVOp): number => op.Flags ?? 0

export const traced: ClientOptions = { transport: (request) => fetchTransport({ ...request, headers: {} }) }
export const session: HeldSession = { id: 'fake', lost: AbortSignal.abort(), release: async () => {} }

export async function serve(token: AclTokenWish, signal: AbortSignal): Promise<TxnAnswer> {
  const consul: Consul = connect({ keepAlive: true })
  await consul.acl.tokens.create(token)
  const announced: Announced = await consul.announce({ Name: 'web' }, { ttl: '10s', check: () => 'warning' })
  await using held = await consul.lock('leader', { signal, monitorRetries: 3 })
  for await (const { value } of follow((options) => consul.health.service(announced.id, options), { signal })) {
    console.log(value.map(({ Node, Service }) => `${Node.Address}:${Service.Port.toFixed()}`))
  }
  const member = await joinMesh('web', { agent: consul })
  await member.connect('db')
  const op: KVOp = { Verb: 'lock', Key: 'a', Value: 'b', Flags: 7, Session: held?.session }
  return consul.txn([{ KV: op }])
}
