/** A program written against the release 0.3.0. `npm run types` compiles it. Never change it to make that pass. */
import { startAgent } from 'proconsul'
import type { Consul, FeatureGate, ImportedService, ServerProblem, SkipEntryResult } from 'proconsul/api'

export async function keepAnswers(dataDir: string): Promise<void> {
  const agent = await startAgent({
    config: { data_dir: dataDir, proconsul: { last_known_answers: { persist: true } } },
  })
  await agent.stop()
}

export async function problems(consul: Consul): Promise<ServerProblem[]> {
  const { Servers } = await consul.operator.health()
  return (Servers ?? []).flatMap(({ Problem }) => Problem ?? [])
}

export async function enable(consul: Consul, name: string): Promise<FeatureGate[]> {
  const { value: gate } = await consul.operator.featureGate(name)
  if (!gate.DesiredEnabled) await consul.operator.setFeatureGate(name, true, { cas: gate.PolicyIndex })
  return (await consul.operator.featureGates()).value
}

export async function resume(consul: Consul, index: number): Promise<SkipEntryResult | undefined> {
  const methods: string[] = await consul.operator.rpcMethods()
  return methods.length > 0 ? consul.operator.skipEntry(index, { lostServers: ['s3'] }) : undefined
}

export async function imports(consul: Consul): Promise<ImportedService[]> {
  await consul.config.set({
    Kind: 'file-system-certificate',
    Name: 'web',
    Certificate: 'web.pem',
    PrivateKey: 'key.pem',
  })
  return (await consul.peering.importedServices()).value
}
