/** A program written against the release 0.6.0. `npm run types` compiles it. Never change it to make that pass. */
import type { ConditionalTagDefinition, ConditionalTagState, Consul } from 'proconsul/api'

export async function registerDatabase(consul: Consul): Promise<string[]> {
  const primary: ConditionalTagDefinition = { Tag: 'primary', HTTP: 'http://127.0.0.1:8008/primary', Interval: '1s' }
  await consul.agent.registerService({ Name: 'db', Port: 5432, ConditionalTags: [primary] })
  const states: ConditionalTagState[] = await consul.agent.conditionalTags()
  return states.filter(({ ServiceID, Present }) => ServiceID === 'db' && Present).map(({ Tag }) => Tag)
}

export async function restartWarnings(consul: Consul): Promise<string[]> {
  const { Warnings = [] } = await consul.agent.restart({ fromJob: true })
  return Warnings
}

export async function sharedServiceIds(consul: Consul): Promise<string[]> {
  const { SharedIDs = [] } = (await consul.agent.diagnostics()).Agent
  return SharedIDs.map(({ ID }) => ID)
}
