/** A program written against the release 0.5.0. `npm run types` compiles it. Never change it to make that pass. */
import type { Consul, CreatedJoinToken } from 'proconsul/api'

export async function restart(consul: Consul): Promise<boolean> {
  const before = await consul.agent.restart({ force: false, safeWithinMs: 60_000 })
  const after = await consul.agent.restartStatus()
  return after.Restarts > before.Restarts
}

export function joinTokens(consul: Consul): Promise<CreatedJoinToken[]> {
  return Promise.all([
    consul.enrollment.createToken({ Role: 'server', Datacenter: 'dc2' }),
    consul.enrollment.createToken({ Role: 'client', ExpireAfter: '1h' }),
  ])
}

export async function unconfirmedAfterLeak(consul: Consul, Codes: string[]): Promise<string[]> {
  const { Unconfirmed, ExposedTokens } = await consul.enrollment.confirm({ Codes, Exclusive: true })
  for (const { AccessorID } of ExposedTokens) await consul.acl.tokens.delete(AccessorID)
  return Unconfirmed
}

export async function pendingWork(consul: Consul): Promise<string[]> {
  const { Configuration, SetAside = [] } = (await consul.agent.diagnostics()).Agent
  return [...(Configuration?.NeedsReload ?? []), ...(Configuration?.NeedsRestart ?? []), ...SetAside]
}
