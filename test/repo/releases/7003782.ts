/** A program written against the release 0.2.0. `npm run types` compiles it. Never change it to make that pass. */
import type { Consul, Discovery, Instance, Leadership, Live, Monitor } from 'proconsul/api'
import { connect } from 'proconsul/client'
import { startTestAgent } from 'proconsul/testing'

export async function withoutAnAgent(): Promise<Monitor[]> {
  const server = await startTestAgent({ config: { proconsul: { agentless: { leases: true } } } })
  const consul = connect({ addresses: [server.http], timeoutMs: 5000 })
  await using announced = await consul.announce({ Name: 'web', Address: '10.0.0.7', Port: 8080 }, { node: 'tasks' })
  const isKnown: boolean = await consul.catalog.renew('tasks', `service:${announced.id}`)
  return isKnown ? (await consul.catalog.monitors({ service: 'web' })).Monitors : []
}

export async function route(consul: Consul, signal: AbortSignal): Promise<string | undefined> {
  await using web: Discovery = await consul.discover('web', { signal })
  await using limits: Live<ReadonlyMap<string, number>> = await consul.watchPrefix('limits/', { decode: Number })
  for await (const instances of web) if (instances.length >= (limits.current.get('limits/web') ?? 1)) break
  const instance: Instance | undefined = web.pick()
  return instance?.address
}

export async function lead(consul: Consul, work: (term: Leadership) => Promise<void>): Promise<void> {
  await using election = await consul.elect('service/web/leader', { value: 'web-1', ttl: '15s', lockDelay: '0s' })
  for await (const term of election) await work(term)
}
