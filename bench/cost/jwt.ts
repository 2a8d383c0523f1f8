/** The auth method of the search, which has a static key and needs no network, and the JWTs that it accepts. */
import { generateKeyPairSync, sign } from 'node:crypto'
import { toJson } from './encodings.ts'
import { type Fields, valueAt } from './value.ts'

const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
const YEAR_2100 = 4_102_444_800

export const AUTH_METHOD = {
  Name: 'other',
  Type: 'jwt',
  Config: {
    JWTValidationPubKeys: [String(publicKey.export({ type: 'spki', format: 'pem' }))],
    JWTSupportedAlgs: ['ES256'],
    BoundAudiences: ['consul'],
    ClaimMappings: { sub: 'name', k: 'k' },
    ListClaimMappings: { groups: 'groups' },
  },
}

export const BINDING_RULE = {
  AuthMethod: AUTH_METHOD.Name,
  Selector: 'value.name matches "^web" and alpha in list.groups',
  BindType: 'service',
  BindName: `\${value.name}`,
}

export const JWT_PARTS = {
  header: { alg: 'ES256' },
  claims: { sub: 'web', aud: ['consul'], groups: ['alpha'], iat: 1, exp: YEAR_2100 },
}

/** @param parts like `JWT_PARTS` */
export function signedJwt(parts: Fields): string {
  const encoded = (name: string) => Buffer.from(toJson(valueAt(parts, [name]) ?? null)).toString('base64url')
  const signed = `${encoded('header')}.${encoded('claims')}`
  const signature = sign('sha256', Buffer.from(signed), { key: privateKey, dsaEncoding: 'ieee-p1363' })
  return `${signed}.${signature.toString('base64url')}`
}
