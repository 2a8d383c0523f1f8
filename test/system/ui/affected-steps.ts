/** What the browser tests of destructive actions share. */
import { generateKeyPairSync } from 'node:crypto'
import type { Page } from 'playwright-core'
import type { SecuredAgent } from '../../support/secured.ts'

/** Waits until the dialog lists an object with this text. */
export const affected = (page: Page, text: string | RegExp): Promise<void> =>
  page.getByRole('list', { name: 'This affects' }).getByRole('listitem').filter({ hasText: text }).waitFor()

/** Creates the auth method `sso`, whose logins get a role. @param query selects the datacenter */
export async function grantByLogin({ must }: Pick<SecuredAgent, 'must'>, BindName: string, query = ''): Promise<void> {
  const key = generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ type: 'spki', format: 'pem' })
  const Config = { JWTValidationPubKeys: [key], ClaimMappings: { team: 'team' } }
  await must('PUT', `/v1/acl/auth-method${query}`, { Name: 'sso', Type: 'jwt', Config })
  await must('PUT', `/v1/acl/binding-rule${query}`, { AuthMethod: 'sso', BindType: 'role', BindName })
}

/** Half of the traffic of `shop` goes to `canary`, which only its resolver makes a service. */
export async function splitToCanary({ must }: Pick<SecuredAgent, 'must'>): Promise<void> {
  for (const entry of [
    { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } },
    { Kind: 'service-resolver', Name: 'canary', Redirect: { Service: 'shop-v2' } },
    { Kind: 'service-splitter', Name: 'shop', Splits: [{ Weight: 50 }, { Weight: 50, Service: 'canary' }] },
  ])
    await must('PUT', '/v1/config', entry)
  const Upstreams = [
    { DestinationName: 'db', LocalBindPort: 9000 },
    { DestinationName: 'canary', LocalBindPort: 9001 },
  ]
  const Service = {
    Kind: 'connect-proxy',
    Service: 'probe-proxy',
    Port: 21_000,
    Proxy: { DestinationServiceName: 'probe', Upstreams },
  }
  await must('PUT', '/v1/catalog/register', { Node: 'external', Address: '10.0.0.1', Service })
}
