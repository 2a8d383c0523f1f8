/**
 * A loopback mock of sts:GetCallerIdentity, iam:GetRole and iam:GetUser, written from AWS's API reference. Unlike moto,
 * it verifies signatures, so it notices a request that was altered on its way.
 */
import { createHash, createHmac } from 'node:crypto'
import { type MockRequest, type MockResponse, type MockServer, startMock } from './aws.ts'

export interface Principal {
  kind: 'Role' | 'User'
  account: string
  name: string
  id: string
  path: string
  tags: Record<string, string>
  key: { id: string; secret: string; session?: string }
}

export const WEB_ROLE: Principal = {
  kind: 'Role',
  account: '111111111111',
  name: 'web',
  id: 'AROAWEB',
  path: '/apps/',
  tags: { 'service-name': 'Shop', team: 'R&D', hidden: 'x' },
  key: { id: 'ASIAWEB', secret: 'web-secret', session: 'web/session+token==' },
}
/** A role with the same name and path in another account. */
export const FOREIGN_ROLE: Principal = {
  ...WEB_ROLE,
  account: '222222222222',
  id: 'AROAFOREIGN',
  key: { id: 'ASIAFOREIGN', secret: 'foreign-secret', session: 'foreign-session' },
}
export const OPS_USER: Principal = {
  kind: 'User',
  account: '111111111111',
  name: 'ops',
  id: 'AIDAOPS',
  path: '/people/',
  tags: {},
  key: { id: 'AKIAOPS', secret: 'ops-secret' },
}
const PRINCIPALS = [WEB_ROLE, FOREIGN_ROLE, OPS_USER]

const arnOf = ({ account, kind, path, name }: Principal) =>
  `arn:aws:iam::${account}:${kind.toLowerCase()}${path}${name}`
const element = (name: string, ...content: string[]) => `<${name}>${content.join('')}</${name}>`
const leaves = (values: Record<string, string>) =>
  Object.entries(values).map(([name, value]) => element(name, value.replaceAll('&', '&amp;')))
const response = (action: string, ...content: string[]) =>
  `<${action}Response xmlns="https://amazonaws.com/doc/">\n  ${element(`${action}Result`, ...content)}\n</${action}Response>\n`

export function callerIdentityXml(caller: Principal): string {
  const { account: Account, kind, name, id } = caller
  const Arn = kind === 'Role' ? `arn:aws:sts::${Account}:assumed-role/${name}/session` : arnOf(caller)
  return response('GetCallerIdentity', ...leaves({ Arn, UserId: kind === 'Role' ? `${id}:session` : id, Account }))
}

export function entityXml(entity: Principal): string {
  const { kind, name, id, path: Path, tags } = entity
  const members = Object.entries(tags).map(([Key, Value]) => element('member', ...leaves({ Key, Value })))
  const fields = leaves({ Path, Arn: arnOf(entity), [`${kind}Name`]: name, [`${kind}Id`]: id })
  return response(`Get${kind}`, element(kind, ...fields, members.length > 0 ? element('Tags', ...members) : ''))
}

export function errorXml(Code: string, Message: string): string {
  return element('ErrorResponse', element('Error', ...leaves({ Type: 'Sender', Code, Message })))
}

/** @returns the signer, if the request has a valid Signature Version 4 for the service */
function signerOf({ method, path, headers, body }: MockRequest, service: string): Principal | undefined {
  const header = (name: string) => String(headers[name] ?? '').replace(/ +/g, ' ')
  const [, id, scope = '', signed = '', signature] =
    /Credential=(\w+)\/(\S+), SignedHeaders=(\S+), Signature=(\w+)$/.exec(header('authorization')) ?? []
  const principal = PRINCIPALS.find(({ key }) => key.id === id)
  if (principal === undefined || header('x-amz-security-token') !== (principal.key.session ?? '')) return undefined
  if (scope.split('/')[2] !== service) return undefined
  const hash = (content: string) => createHash('sha256').update(content).digest('hex')
  const lines = signed.split(';').map((name) => `${name}:${header(name)}\n`)
  const canonical = [method, path, '', lines.join(''), signed, hash(body)].join('\n')
  const toSign = ['AWS4-HMAC-SHA256', header('x-amz-date'), scope, hash(canonical)].join('\n')
  let mac: Buffer = Buffer.from(`AWS4${principal.key.secret}`)
  for (const part of [...scope.split('/'), toSign]) mac = createHmac('sha256', mac).update(part).digest()
  return mac.toString('hex') === signature ? principal : undefined
}

export function startIam(): Promise<MockServer> {
  const xml = (status: number, body: string): MockResponse => [status, body, { 'Content-Type': 'text/xml' }]
  return startMock((request) => {
    const fields = new URLSearchParams(request.body)
    const action = fields.get('Action')
    const caller = signerOf(request, action === 'GetCallerIdentity' ? 'sts' : 'iam')
    if (caller === undefined) return xml(403, errorXml('SignatureDoesNotMatch', 'The signature does not match.'))
    if (action === 'GetCallerIdentity') return xml(200, callerIdentityXml(caller))
    const entity = PRINCIPALS.find(
      ({ account, kind, name }) =>
        account === caller.account && action === `Get${kind}` && name === fields.get(`${kind}Name`),
    )
    return entity ? xml(200, entityXml(entity)) : xml(404, errorXml('NoSuchEntity', 'Not found.'))
  })
}
