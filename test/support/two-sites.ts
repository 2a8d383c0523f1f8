/** Two datacenters with ACLs and one server each, for the tests of what is declared for both. */
import { MANAGEMENT, PATIENT_GOSSIP, type Secured, type SecuredAgent } from './secured.ts'

export const SITE_SETTINGS = { ...PATIENT_GOSSIP, primary_datacenter: 'dc1', ui_config: { enabled: true } }
export const SECONDARY_ACL = {
  enable_token_replication: true,
  tokens: { agent: MANAGEMENT, replication: MANAGEMENT, master: '' },
}

/** Resolves once each datacenter can reach the other. */
export async function startTwoSites(all: Secured): Promise<[SecuredAgent, SecuredAgent]> {
  const server = { kind: 'ours', server: true, settings: SITE_SETTINGS } as const
  const dc1 = await all.start({ ...server, name: 'primary' })
  const dc2 = await all.start({ ...server, name: 'secondary', datacenter: 'dc2', wan: [dc1], acl: SECONDARY_ACL })
  await all.until('the federation', async () => Boolean(await dc1.must('GET', '/v1/acl/token/self?dc=dc2')))
  return [dc1, dc2]
}
