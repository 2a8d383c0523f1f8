/**
 * A loopback mock of AWS Private CA, written from its API reference. It has what moto lacks: EC keys, lifetimes, usable
 * subordinate certificates, API passthrough, asynchronous operations, state checks and injected errors.
 */
import { createPublicKey, type KeyObject, randomUUID, X509Certificate } from 'node:crypto'
import { type CertificateRole, makeCertificate, newSerial } from '../../src/host/x509/certificate.ts'
import { readCsr } from '../../src/host/x509/csr.ts'
import { newKey } from '../../src/host/x509/keys.ts'
import type { AlternativeName } from '../../src/host/x509/names.ts'
import { type MockResponse, startMock } from './aws.ts'
import { Pkcs10CertificateRequestGenerator, webKeysOf } from './x509-library.ts'

interface AuthorityConfiguration {
  KeyAlgorithm: string
  SigningAlgorithm: string
  Subject: { CommonName: string }
}

/** The union of the actions' parameters. */
export interface PcaInput {
  CertificateAuthorityArn: string
  CertificateAuthorityType: string
  CertificateAuthorityConfiguration: AuthorityConfiguration
  Tags?: { Key: string; Value: string }[]
  Csr: string
  SigningAlgorithm: string
  TemplateArn: string
  Validity: { Type: string; Value: number }
  ApiPassthrough?: { Extensions: { SubjectAlternativeNames: Record<string, string>[] } }
  CertificateArn: string
  Certificate: string
  CertificateChain?: string
  Status: string
  NextToken?: string
}

export interface MockAuthority {
  Arn: string
  Type: string
  Status: string
  CertificateAuthorityConfiguration: AuthorityConfiguration
  key: KeyObject
  certificate?: string
  chain?: string
}

class PcaError extends Error {}

const ROLES: Record<string, CertificateRole> = {
  'RootCACertificate/V1': 'authority',
  'SubordinateCACertificate_PathLen0/V1': 'last-authority',
  'EndEntityCertificate/V1': 'service',
  'EndEntityCertificate_APIPassthrough/V1': 'service',
}
const NAME_TYPES: Record<string, AlternativeName['type']> = {
  UniformResourceIdentifier: 'url',
  DnsName: 'dns',
  IpAddress: 'ip',
}

const decode = (blob: string) => Buffer.from(blob, 'base64').toString()

function check(condition: unknown, code: string): asserts condition {
  if (!condition) throw new PcaError(code)
}

export async function startPrivateCa() {
  const authorities: MockAuthority[] = []
  const calls: { action: string; input: PcaInput; region: string }[] = []
  const issued = new Map<string, { pem: string; isReady: boolean }>()
  const faults = {
    /** Returns the error code to respond with, if any. */
    errorFor: (_action: string, _input: PcaInput): string | undefined => undefined,
    ignoresPassthrough: false,
  }

  function authorityOf({ CertificateAuthorityArn }: PcaInput, ...states: string[]): MockAuthority {
    const found = authorities.find(({ Arn }) => Arn === CertificateAuthorityArn)
    check(found, 'ResourceNotFoundException')
    check(states.length === 0 || states.includes(found.Status), 'InvalidStateException')
    return found
  }

  const described = ({ key: _key, certificate: _certificate, chain: _chain, ...rest }: MockAuthority) => rest

  const actions: Record<string, (input: PcaInput) => object | Promise<object>> = {
    async CreateCertificateAuthority({ CertificateAuthorityType: Type, CertificateAuthorityConfiguration }) {
      const bits = /^RSA_(\d+)$/.exec(CertificateAuthorityConfiguration.KeyAlgorithm)?.[1]
      const key = await newKey(bits ? 'rsa' : 'ec', Number(bits ?? 256))
      const Arn = `arn:aws:acm-pca:eu-west-1:111111111111:certificate-authority/${randomUUID()}`
      authorities.push({ Arn, Type, Status: 'CREATING', CertificateAuthorityConfiguration, key })
      return { CertificateAuthorityArn: Arn }
    },

    DescribeCertificateAuthority(input) {
      const authority = authorityOf(input)
      const CertificateAuthority = described(authority)
      if (authority.Status === 'CREATING') authority.Status = 'PENDING_CERTIFICATE'
      return { CertificateAuthority }
    },

    ListCertificateAuthorities({ NextToken = '0' }) {
      const next = Number(NextToken) + 1
      return {
        CertificateAuthorities: authorities.slice(next - 1, next).map(described),
        ...(next < authorities.length && { NextToken: String(next) }),
      }
    },

    async GetCertificateAuthorityCsr(input) {
      const { key, CertificateAuthorityConfiguration } = authorityOf(input, 'PENDING_CERTIFICATE', 'ACTIVE', 'EXPIRED')
      const csr = await Pkcs10CertificateRequestGenerator.create({
        name: `CN=${CertificateAuthorityConfiguration.Subject.CommonName}`,
        ...webKeysOf(key),
      })
      return { Csr: csr.toString('pem') }
    },

    async IssueCertificate(input) {
      const use = ROLES[input.TemplateArn.replace('arn:aws:acm-pca:::template/', '')]
      check(use, 'InvalidArnException')
      const { Arn, key, certificate, CertificateAuthorityConfiguration } =
        use === 'authority' ? authorityOf(input, 'PENDING_CERTIFICATE', 'ACTIVE') : authorityOf(input, 'ACTIVE')
      check(input.SigningAlgorithm === CertificateAuthorityConfiguration.SigningAlgorithm, 'InvalidArgsException')
      const { Type, Value } = input.Validity
      check(Number.isInteger(Value) && Value > 0, 'ValidationException')
      const notAfter = Type === 'DAYS' ? Date.now() + Value * 86_400_000 : Value * 1000
      const isRoot = use === 'authority'
      check(isRoot || notAfter <= Date.parse(new X509Certificate(certificate!).validTo), 'ValidationException')
      const { subject, publicKey, names } = readCsr(decode(input.Csr))
      const isPassthrough = input.TemplateArn.includes('APIPassthrough') && !faults.ignoresPassthrough
      const passed = input.ApiPassthrough?.Extensions.SubjectAlternativeNames.flatMap((each) =>
        Object.entries(each).map(([type, value]) => ({ type: NAME_TYPES[type]!, value })),
      )
      const pem = await makeCertificate({
        serial: newSerial(),
        notBefore: Date.now() - 3_600_000,
        notAfter,
        publicKey,
        use,
        subject,
        signer: isRoot ? { key } : { key, certificate },
        purposes: use === 'service' ? ['server', 'client'] : [],
        names: (isPassthrough && passed) || names,
      })
      const CertificateArn = `${Arn}/certificate/${randomUUID()}`
      issued.set(CertificateArn, { pem, isReady: false })
      return { CertificateArn }
    },

    GetCertificate({ CertificateArn }) {
      const found = issued.get(CertificateArn)
      check(found, 'ResourceNotFoundException')
      const { isReady } = found
      found.isReady = true
      check(isReady, 'RequestInProgressException')
      return { Certificate: found.pem.trim() }
    },

    ImportCertificateAuthorityCertificate(input) {
      const authority = authorityOf(input, 'PENDING_CERTIFICATE', 'ACTIVE', 'EXPIRED')
      const certificate = decode(input.Certificate)
      const chain = input.CertificateChain && decode(input.CertificateChain)
      const parsed = new X509Certificate(certificate)
      check(parsed.publicKey.equals(createPublicKey(authority.key)), 'CertificateMismatchException')
      check((authority.Type === 'ROOT') === (chain === undefined), 'InvalidRequestException')
      check(parsed.verify(new X509Certificate(chain ?? certificate).publicKey), 'CertificateMismatchException')
      Object.assign(authority, { certificate, chain, Status: 'ACTIVE' })
      return {}
    },

    GetCertificateAuthorityCertificate(input) {
      const { certificate, chain } = authorityOf(input, 'ACTIVE', 'DISABLED', 'EXPIRED')
      return { Certificate: certificate!.trim(), CertificateChain: chain?.trim() }
    },

    UpdateCertificateAuthority(input) {
      authorityOf(input, 'ACTIVE', 'DISABLED').Status = input.Status
      return {}
    },

    DeleteCertificateAuthority(input) {
      authorityOf(input, 'CREATING', 'PENDING_CERTIFICATE', 'DISABLED', 'EXPIRED', 'FAILED').Status = 'DELETED'
      return {}
    },
  }

  const { url, close } = await startMock(async ({ headers, body }): Promise<MockResponse> => {
    const action = String(headers['x-amz-target']).replace('ACMPrivateCA.', '')
    try {
      const input = JSON.parse(body) as PcaInput
      const region = /\/([\w-]+)\/acm-pca\/aws4_request/.exec(headers.authorization ?? '')?.[1]
      check(region, 'MissingAuthenticationTokenException')
      calls.push({ action, input, region })
      const injected = faults.errorFor(action, input)
      check(injected === undefined, injected ?? '')
      return JSON.stringify(await actions[action]!(input))
    } catch (error) {
      const __type = error instanceof PcaError ? error.message : 'ValidationException'
      return [400, JSON.stringify({ __type, message: String(error) })]
    }
  })
  return { url, close, authorities, calls, faults }
}
