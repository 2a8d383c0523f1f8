/** Tests the `aws-iam` auth method without a network: requests are recorded, and responses are canned. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { suite, test } from 'node:test'
import {
  callerIdentityXml,
  entityXml,
  errorXml,
  FOREIGN_ROLE,
  OPS_USER,
  WEB_ROLE,
} from '../../../../test/support/aws-iam.ts'
import { seededRandom } from '../../../base/random.ts'
import { drain } from '../../../base/slices.ts'
import { type AwsIamConfig, awsIamConfigOf } from '../../../core/login/aws-config.ts'
import { bindingsFor, matchingRules } from '../../../core/login/bindings.ts'
import type { Identity } from '../../../core/login/identity.ts'
import type { OutboundRequest, OutboundResponse } from '../../../host/host.ts'
import type { AclBindingRule } from '../../../model/acl/acl.ts'
import { ConsulError } from '../../../model/errors.ts'
import { awsIamValidator } from './aws-iam.ts'
import { readLoginToken } from './aws-token.ts'

const WEB = 'arn:aws:iam::111111111111:role/web'
const DETAILS = { EnableIAMEntityDetails: true, BoundIAMPrincipalARNs: ['arn:aws:iam::111111111111:*'] }
const PROXY = { STSEndpoint: 'http://127.0.0.1:1/sts' }
const BODY = 'Action=GetCallerIdentity&Version=2011-06-15'

interface Parts {
  method?: string
  url?: string
  body?: string
  headers?: Record<string, unknown>
  /** Signed in addition to the usual headers. */
  signed?: string
}

function headersOf({ headers, signed }: Parts): string {
  const names = `content-type;host;x-amz-date${signed ? `;${signed}` : ''}`
  return JSON.stringify({
    Authorization: [`AWS4-HMAC-SHA256 Credential=A/20260101/r/sts/aws4_request, SignedHeaders=${names}, Signature=0f`],
    'Content-Type': ['application/x-www-form-urlencoded; charset=utf-8'],
    'X-Amz-Date': ['20260101T000000Z'],
    ...headers,
  })
}

function token(parts: Parts = {}, entity?: Parts): string {
  const { method = 'POST', url = 'https://sts.amazonaws.com/', body = BODY } = parts
  const embedded = entity && {
    'X-Consul-Iam-Getentity-Method': [entity.method ?? 'POST'],
    'X-Consul-Iam-Getentity-Url': [entity.url ?? 'https://iam.amazonaws.com/'],
    'X-Consul-Iam-Getentity-Headers': [headersOf(entity)],
    'X-Consul-Iam-Getentity-Body': [entity.body ?? 'Action=GetRole&RoleName=web&Version=2010-05-08'],
  }
  const base64 = (text: string) => Buffer.from(text).toString('base64')
  return JSON.stringify({
    iam_http_request_method: method,
    iam_request_url: base64(url),
    iam_request_headers: base64(headersOf({ ...parts, headers: { ...embedded, ...parts.headers } })),
    iam_request_body: base64(body),
  })
}

const parse = (settings: object) => awsIamConfigOf({ BoundIAMPrincipalARNs: [WEB], ...settings })
const read = (bearer: string, settings = {}) => readLoginToken(bearer, parse(settings) as AwsIamConfig)

const xml = (body: string, status = 200, contentType = 'text/xml'): OutboundResponse => ({
  status,
  contentType,
  reason: String(status),
  body: Buffer.from(body),
})

async function setup(settings: object, ...responses: (string | OutboundResponse | 'silence')[]) {
  const requests: OutboundRequest[] = []
  const deadlines = new Set<() => void>()
  const identify = await awsIamValidator(
    {
      now: () => 0,
      date: () => 0,
      random: seededRandom(1),
      wake(at, run) {
        // Backoffs pass at once.
        if (at < 30_000) setImmediate(run)
        else deadlines.add(run)
        return () => void deadlines.delete(run)
      },
      async fetch(request) {
        const response = responses[Math.min(requests.push(request), responses.length) - 1]!
        if (response !== 'silence') return typeof response === 'string' ? xml(response) : response
        return new Promise((_, reject) =>
          request.signal!.addEventListener('abort', () => reject(request.signal!.reason)),
        )
      },
    },
    parse(settings) as AwsIamConfig,
  )
  return { identify, requests, deadlines }
}

suite('the configuration', () => {
  test('is validated as in Consul', () => {
    const bound = (...BoundIAMPrincipalARNs: string[]) => ({ ...DETAILS, BoundIAMPrincipalARNs })
    for (const [settings, error] of [
      [bound(), /must have at least 1 entry/],
      [{ BoundIAMPrincipalARNs: [`${WEB}*`] }, /EnableIAMEntityDetails=true to use wildcards/],
      [bound('arn:aws:iam::*:role/web'), /Only one wildcard/],
      [bound(`${WEB}**`), /Only one wildcard/],
      [bound('arn:aws:iam::1111*'), /Invalid principal ARN/],
      [bound(WEB, 'arn:aws:s3:::bucket'), /Invalid principal ARN: "arn:aws:s3/],
      [{ IAMEntityTags: ['team'] }, /to use IAMUserTags/],
      [{ MaxRetries: 'many' }, /cannot parse 'MaxRetries' as int/],
      [{ Other: 1 }, /invalid keys: Other/],
    ] as const)
      assert.match(String(parse(settings)), error)
    assert.equal((parse({ maxretries: '3' }) as AwsIamConfig).MaxRetries, 3)
  })

  test('needs HTTP URLs as endpoints', async () => {
    await assert.rejects(setup({ STSEndpoint: 'localhost' }), /STSEndpoint is invalid: url is invalid: "localhost"/)
    await assert.rejects(setup({ IAMEndpoint: 'http://127.0.0.1/?a' }), /IAMEndpoint is invalid/)
  })
})

suite('a bearer token', () => {
  test("of Consul 1.16.4's CLI keeps every header that it signs", () => {
    const bearer = readFileSync(new URL('testdata/aws-token-1.16.4.json', import.meta.url), 'utf8')
    const STSEndpoint = atob(JSON.parse(bearer).iam_request_url)
    const { caller, entity } = read(bearer, { ...DETAILS, STSEndpoint, ServerIDHeaderValue: 'prod' })
    for (const { headers } of [caller, entity!]) {
      const forwarded = Object.keys(headers).map((name) => name.toLowerCase())
      const signed = /SignedHeaders=([^,]+)/.exec(headers.Authorization!)![1]!.split(';')
      assert.deepEqual(forwarded.sort(), ['authorization', ...signed])
    }
  })

  test("may name AWS's own hosts", () => {
    for (const host of [
      ...['sts.amazonaws.com', 'sts.ap-southeast-4.amazonaws.com', 'sts-fips.us-east-1.amazonaws.com'],
      ...['sts.us-gov-west-1.amazonaws.com', 'sts.eu-west-1.api.aws', 'sts.amazonaws.com:443'],
    ]) {
      const { url, headers } = read(token({ url: `https://${host}` })).caller
      assert.deepEqual([url, headers.Host], [`https://${host.replace(':443', '')}/`, host])
    }
    const { entity } = read(token({}, { url: 'https://iam.us-gov.amazonaws.com/' }), DETAILS)
    assert.equal(entity?.url, 'https://iam.us-gov.amazonaws.com/')
  })

  test('may not name any other destination, for either request', () => {
    for (const url of [
      ...['https://@.x.s3.amazonaws.com/', 'https://@.s3-us-west-2.amazonaws.com/', 'https://@.s3.amazonaws.com/'],
      ...['https://@.execute-api.us-east-1.amazonaws.com/', 'https://@.amazonaws.com.example/', 'https://127.0.0.1/'],
      ...['https://@.amazonaws.com:8443/', 'http://@.amazonaws.com/', 'https://@.amazonaws.com/other', 'file:///@', ''],
    ]) {
      const invalid = /invalid (STS|IAM) (hostname|URL)|url is invalid/
      assert.throws(() => read(token({ url: url.replace('@', 'sts') })), invalid, url)
      assert.throws(() => read(token({}, { url: url.replace('@', 'iam') }), DETAILS), invalid, url)
    }
    assert.throws(() => read(token({ url: 'https://sts.amazonaws.com@host.example/' })), /invalid STS hostname/)
  })

  test('goes to a configured endpoint with its signed host, but cannot select another site there', () => {
    for (const [url, target] of [
      ['https://sts.amazonaws.com/', '/sts/'],
      ['https://sts.cn-north-1.amazonaws.com.cn/', '/sts/'],
      ['https://vpce-1-a.sts.eu-west-1.vpce.amazonaws.com/', '/sts/'],
      ['http://127.0.0.1:1/sts/', '/sts/sts/'],
    ] as const) {
      const { caller } = read(token({ url }), PROXY)
      assert.deepEqual([caller.url, caller.headers.Host], [`http://127.0.0.1:1${target}`, new URL(url).host])
    }
    assert.throws(() => read(token({ url: 'http://127.0.0.1:2/' }), PROXY), /invalid STS hostname/)
    assert.throws(() => read(token({ url: 'http://127.0.0.1:1/../admin' }), PROXY), /unexpected path/)
    const { caller } = read(token({ headers: { host: ['other.example'] } }), PROXY)
    assert.equal(caller.headers.Host, 'sts.amazonaws.com')
  })

  test('may request only the expected actions', () => {
    const query = (text: string) => ({ url: `https://sts.amazonaws.com/?${text}` })
    for (const [parts, error] of [
      [{ method: 'GET' }, /must be POST/],
      [{ body: 'Action=AssumeRoleWithWebIdentity' }, /unexpected value Action/],
      [{ body: `${BODY}&Action=AssumeRole` }, /duplicate field "Action"/],
      [{ body: `${BODY};Action=AssumeRole` }, /malformed field/],
      [{ body: `${BODY}&%41ction=AssumeRole` }, /malformed field/],
      [{ body: `${BODY}&RoleArn=x` }, /unexpected field "RoleArn"/],
      [{ body: 'Version=2011-06-15' }, /missing field "Action"/],
      [query('Action=AssumeRoleWithWebIdentity'), /query may only repeat/],
      [query('RoleArn=x'), /query may only repeat/],
      [{ headers: { 'x-amz-target': ['AssumeRole'] } }, /invalid request header: X-Amz-Target/],
      [{ headers: { Action: ['AssumeRole'] }, signed: 'action' }, /invalid request header: Action/],
      [{ headers: { 'Content-Type': ['application/json'] } }, /Content-Type must be/],
    ] as const)
      assert.throws(() => read(token(parts)), error)
    assert.equal(read(token(query(BODY))).caller.url, `https://sts.amazonaws.com/?${BODY}`)
    for (const [entity, error] of [
      [undefined, /missing header "X-Consul-IAM-GetEntity-Method"/],
      [{ method: 'DELETE' }, /must be POST/],
      [{ body: 'Action=DeleteRole&RoleName=web' }, /unexpected value Action/],
      [{ body: 'Action=GetRole&UserName=web' }, /invalid request body/],
      [{ body: 'Action=GetUser' }, /invalid request body/],
      [{ url: 'https://iam.amazonaws.com/?Action=DeleteRole' }, /query may only repeat/],
      [{ headers: { 'X-Amz-Target': ['x'] } }, /invalid request header/],
    ] as const)
      assert.throws(() => read(token({}, entity), DETAILS), error)
  })

  test('loses its unsigned headers, and needs AllowedSTSHeaderValues for unusual signed ones', () => {
    const headers = { Accept: ['application/json'], 'X-Forwarded-Host': ['a', 'b'], 'X-Amz-Security-Token': ['s'] }
    const forwarded = ['Authorization', 'Content-Type', 'X-Amz-Date', 'X-Amz-Security-Token', 'Host']
    assert.deepEqual(Object.keys(read(token({ headers })).caller.headers), forwarded)
    const bearer = token({ headers, signed: 'x-forwarded-host' })
    assert.throws(() => read(bearer), /invalid request header: X-Forwarded-Host/)
    const { caller } = read(bearer, { AllowedSTSHeaderValues: ['X-Forwarded-Host'] })
    assert.equal(caller.headers['X-Forwarded-Host'], 'a,b')
  })

  test('must sign the server ID in both requests', () => {
    const settings = { ...DETAILS, ServerIDHeaderValue: 'prod' }
    const good = { headers: { 'X-Consul-Iam-Serverid': ['prod'] }, signed: 'x-consul-iam-serverid' }
    const twice = `${JSON.parse(headersOf({})).Authorization}, SignedHeaders=x-consul-iam-serverid`
    assert.equal(read(token(good, good), settings).entity?.headers['X-Consul-Iam-Serverid'], 'prod')
    for (const [bad, error] of [
      [{}, /missing header "X-Consul-IAM-ServerID"/],
      [{ ...good, headers: { 'X-Consul-Iam-Serverid': ['dev'] } }, /expected "prod" but got "dev"/],
      [{ headers: good.headers }, /header wasn't signed/],
      [{ headers: { ...good.headers, Authorization: [twice] } }, /not an AWS Signature Version 4/],
      [{ ...good, headers: { ...good.headers, 'x-consul-iam-serverid': ['dev'] } }, /duplicate header/],
    ] as const) {
      assert.throws(() => read(token(bad, good), settings), error)
      assert.throws(() => read(token(good, bad), settings), error)
    }
  })

  test('is refused if it is malformed or large, without being quoted', () => {
    const many = Object.fromEntries(Array.from({ length: 65 }, (_, i) => [`h${i}`, ['']]))
    for (const bearer of [
      ...['', 'null', '[]', '{}', '{"secret', '{"iam_request_url":1}', '{"iam_request_headers":"secret!"}'],
      ...[{ A: 'secret' }, { A: ['secret\r\nB: c'] }, { 'A b': [''] }, { A: ['secret'.repeat(11_000)] }, many].map(
        (headers) => token({ headers }),
      ),
    ])
      assert.throws(() => read(bearer), { message: /^invalid token: (?!.*secret)/ })
  })

  test('with random changes is refused, or still asks AWS for the identity', () => {
    const random = seededRandom(1)
    const pick = (length: number) => Math.floor(random.float() * length)
    const pieces = [...'&;=?#@/\\.:%+ \n\0é', '', '%26', '%2e', '..', 's3.', '&Action=AssumeRole', '.example']
    const mutate = (text: string) => {
      const at = pick(text.length + 1)
      return text.slice(0, at) + pieces[pick(pieces.length)] + text.slice(at + pick(3))
    }
    let accepted = 0
    for (let i = 0; i < 3000; i++) {
      const url = `https://sts.eu-west-1.amazonaws.com/?${BODY}`
      const bearer = [token({ url: mutate(mutate(url)) }), token({ body: mutate(BODY) }), mutate(token())][i % 3]!
      try {
        const { caller } = read(bearer)
        const { protocol, host, pathname, searchParams } = new URL(caller.url)
        assert.match(protocol + host + pathname, /^https:sts(\.[a-z]{2}-[a-z]+-\d)?\.amazonaws\.com\/$/)
        const fields = [...searchParams, ...new URLSearchParams(caller.body)].filter(([name]) => name !== 'Version')
        assert.deepEqual(new Set(fields.map(String)), new Set(['Action,GetCallerIdentity']))
        accepted++
      } catch (error) {
        if (!(error instanceof ConsulError)) throw error
      }
    }
    assert.ok(accepted > 50, `${accepted} accepted`)
  })
})

suite('a login', () => {
  const caller = callerIdentityXml(WEB_ROLE)

  function bound(identity: Identity, BindName: string, Selector = ''): string | undefined {
    const rule = { BindType: 'service', BindName: BindName.replaceAll('{', '\x24{'), Selector } as AclBindingRule
    return bindingsFor(drain(matchingRules([rule], identity)), identity, 'dc1', () => undefined).ServiceIdentities[0]
      ?.ServiceName
  }

  test('yields the role of a session, and does not follow redirects', async () => {
    const { identify, requests, deadlines } = await setup({}, caller, xml('', 307))
    const { names } = await identify(token())
    assert.deepEqual(names, { entity_name: 'web', entity_id: 'AROAWEB', account_id: '111111111111' })
    await assert.rejects(identify(token()), /status 307/)
    assert.deepEqual([requests.map(({ manualRedirect }) => manualRedirect), deadlines.size], [[true, true], 0])
  })

  test('with entity details exposes the path and the listed tags', async () => {
    const IAMEntityTags = ['service-name', 'team', 'absent']
    const { identify } = await setup({ ...DETAILS, IAMEntityTags }, caller, entityXml(WEB_ROLE))
    const identity = await identify(token({}, {}))
    assert.equal(bound(identity, '{entity_tags.service-name}-{entity_name}{entity_tags.absent}'), 'shop-web')
    assert.equal(bound(identity, 'a', 'entity_path == "/apps/" and entity_tags.team == "R&D"'), 'a')
    assert.equal(bound(identity, 'a', 'entity_tags.hidden matches "x"'), undefined)
  })

  test('matches the full ARN with entity details, and the ARN without a path otherwise', async () => {
    const user = [callerIdentityXml(OPS_USER), entityXml(OPS_USER)]
    const bearer = token({}, { body: 'Action=GetUser&UserName=ops' })
    for (const [resource, EnableIAMEntityDetails, isTrusted] of [
      ['user/ops', false, true],
      ['user/people/ops', false, false],
      ['role/ops', false, false],
      ['user/ops', true, false],
      ['user/people/ops', true, true],
      ['user/people/*', true, true],
      ['user/apps/*', true, false],
    ] as const) {
      const BoundIAMPrincipalARNs = [`arn:aws:iam::111111111111:${resource}`]
      const { identify } = await setup({ BoundIAMPrincipalARNs, EnableIAMEntityDetails }, ...user)
      await (isTrusted ? identify(bearer) : assert.rejects(identify(bearer), /IAM principal .*ops is not trusted/))
    }
  })

  test('is refused for a role of the same name in another account', async () => {
    const foreign = callerIdentityXml(FOREIGN_ROLE)
    await assert.rejects((await setup({}, foreign)).identify(token()), /222222222222:role\/web is not trusted/)
    await assert.rejects(
      (await setup(DETAILS, foreign, entityXml(FOREIGN_ROLE))).identify(token({}, {})),
      /not trusted/,
    )
  })

  test('is refused if the entity is not the caller', async () => {
    for (const other of [
      { ...WEB_ROLE, id: 'AROAOTHER' },
      { ...WEB_ROLE, account: '222222222222' },
      { ...WEB_ROLE, kind: 'User' as const },
    ]) {
      const { identify } = await setup(DETAILS, callerIdentityXml(other), entityXml(WEB_ROLE))
      await assert.rejects(identify(token({}, {})), /unique id mismatch/)
    }
  })

  test('is refused unless the response is exactly one identity of a role or user', async () => {
    for (const [response, error] of [
      [xml(JSON.stringify({ Subject: caller }), 200, 'application/json'), /response body is invalid/],
      [`<AssumeRoleResponse>${caller}</AssumeRoleResponse>`, /not a GetCallerIdentityResponse/],
      [caller.replace(/<GetCallerIdentityResult>.*/, '$&$&'), /received 2 GetCallerIdentityResult/],
      [caller.replace(/<Arn>.*<\/Arn>/, '$&$&'), /received 2 Arn/],
      [caller.replace('<Account>1', '<Account>2'), /inconsistent/],
      [caller.replace('AROAWEB', ''), /inconsistent/],
      [caller.replace('assumed-role/web/session', 'federated-user/web'), /unrecognized principal type/],
      [caller.replace(/sts::(\d+):[^<]+/, 'iam::$1:root'), /unrecognized principal type/],
    ] as const)
      await assert.rejects((await setup({}, response)).identify(token()), error)
  })

  test('retries transient failures up to MaxRetries, and does not repeat the signed request in errors', async () => {
    const failures = [xml('', 503), xml(errorXml('Throttling', 'Rate exceeded'), 400)]
    await (await setup({ MaxRetries: 2 }, ...failures, caller)).identify(token())
    await assert.rejects((await setup({ MaxRetries: 1 }, ...failures, caller)).identify(token()), /Throttling/)
    const mismatch = xml(errorXml('SignatureDoesNotMatch', 'No match.\n\nx-amz-security-token:secret'), 403)
    const { identify, requests } = await setup({ MaxRetries: 2 }, mismatch)
    await assert.rejects(identify(token()), { message: /SignatureDoesNotMatch: No match\.$/ })
    assert.equal(requests.length, 1)
  })

  test('times out, and only so many wait at once', async () => {
    const { identify, requests, deadlines } = await setup({ MaxRetries: 5 }, ...Array(512).fill('silence'), caller)
    const waiting = Array.from({ length: 512 }, () => assert.rejects(identify(token()), /timed out/))
    await assert.rejects(identify(token()), /too many logins/)
    for (const expire of deadlines) expire()
    await Promise.all(waiting)
    assert.equal(requests.length, 512)
    await identify(token())
  })
})

test('a token of the wrong shape is refused with the reason', () => {
  const methods = { headers: { 'X-Consul-Iam-Getentity-Method': ['POST', 'GET'] } }
  assert.throws(() => read(token(methods, {}), DETAILS), /expected 1 item/)
  for (const value of ['text', [1]])
    assert.throws(() => read(token({ headers: { Accept: value } })), /"Accept" is not a list of strings/)
  for (const json of ['"text"', '1', 'null', '[]']) assert.throws(() => read(json), /the token is not a JSON object/)
})
