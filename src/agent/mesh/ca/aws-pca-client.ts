/**
 * The calls to AWS Private CA that the provider needs. Waits for asynchronous operations, and reports failures as
 * ConsulError. Source: the AWS Private CA API reference; the polling times are Consul's.
 */

import { randomUUID } from 'node:crypto'
import { pushAll } from '../../../base/data/lists.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis, WallMs } from '../../../base/text/units.ts'
import { AwsError } from '../../../host/aws/error.ts'
import { openAws } from '../../../host/aws/index.ts'
import type { Aws, AwsDeps } from '../../../host/aws/types.ts'
import { sleep } from '../../../host/sleep.ts'
import type { AlternativeName } from '../../../host/x509/names.ts'
import { ConsulError } from '../../../model/errors.ts'
import { type Algorithms, parseCaArn } from './aws-pca-settings.ts'
import { RATE_LIMITED } from './sign-limiter.ts'

export interface PrivateCaDeps extends Pick<AwsDeps, 'host' | 'env'> {
  log: Log
}

export interface Authority {
  arn: string
  /** `ACTIVE`, `PENDING_CERTIFICATE`, `DISABLED` and others. */
  status: string
  commonName: string
  algorithms: Algorithms
}

export type Template =
  | 'RootCACertificate'
  | 'SubordinateCACertificate_PathLen0'
  | 'EndEntityCertificate'
  | 'EndEntityCertificate_APIPassthrough'

export interface IssueOptions {
  /** The CSR, as PEM. */
  request: string
  template: Template
  validity: { days: number } | { until: WallMs }
  /** Replace the CSR's SANs, with an API passthrough template. */
  names?: readonly AlternativeName[] | undefined
}

type Output = Record<string, unknown>

/** The last one repeats. */
const POLL_DELAYS_MS: readonly Millis[] = [100, 200, 500, 1000, 3000, 5000]
const CREATE_TIMEOUT_MS: Millis = 120_000
const ISSUE_TIMEOUT_MS: Millis = 45_000
/** The shortest restoration period that AWS allows. */
const DELETION_DAYS = 7
/** An account has at most 200 CAs per region by default. */
const PAGES_MAX = 100

const NAME_KEYS = { url: 'UniformResourceIdentifier', dns: 'DnsName', ip: 'IpAddress', email: 'Rfc822Name' } as const

const refused = (message: string, cause?: unknown) => new ConsulError('refused', message, { cause })
const blob = (text: string) => Buffer.from(text).toString('base64')

/** Whether a call failed with this error code of AWS. */
export function isAwsError(error: unknown, code: string): boolean {
  return causeOf(error)?.code === code
}

function causeOf(error: unknown): AwsError | undefined {
  return error instanceof Error && error.cause instanceof AwsError ? error.cause : undefined
}

export function privateCaClient({ host, env }: PrivateCaDeps) {
  const stopped = new AbortController()
  /** By region; '' is the server's own. */
  const clients = new Map<string, Promise<Aws>>()

  /** @param arn the CA to act on, in whose region the call is made */
  async function call(action: string, arn: string | undefined, input: object = {}): Promise<Output> {
    const region = arn === undefined ? '' : parseCaArn(arn).region
    if (!clients.has(region)) clients.set(region, openAws({ host, env, signal: stopped.signal }, { region }))
    try {
      return await (await clients.get(region)!).json('acm-pca', action, { CertificateAuthorityArn: arn, ...input })
    } catch (error) {
      throw refused(messageOf(error), error)
    }
  }

  /** Repeats the attempt until it has a result. A throttled attempt counts as pending. */
  async function poll<T>(what: string, timeoutMs: Millis, attempt: () => Promise<T | undefined>): Promise<T> {
    const deadline = host.now() + timeoutMs
    for (let attempts = 0; !stopped.signal.aborted; attempts++) {
      const result = await attempt().catch((error: unknown) => {
        if (isAwsError(error, 'RequestInProgressException') || causeOf(error)?.kind === 'throttled') return undefined
        throw error
      })
      if (result !== undefined) return result
      if (host.now() >= deadline) throw refused(`timeout after ${timeoutMs / 1000}s waiting for ${what}`)
      await sleep(host, POLL_DELAYS_MS[Math.min(attempts, POLL_DELAYS_MS.length - 1)]!, stopped.signal)
    }
    throw refused('provider terminated')
  }

  return {
    /** @returns the ARN */
    async create(
      type: 'ROOT' | 'SUBORDINATE',
      CommonName: string,
      algorithms: Algorithms,
      tags: Record<string, string>,
    ): Promise<string> {
      const output = await call('CreateCertificateAuthority', undefined, {
        CertificateAuthorityType: type,
        CertificateAuthorityConfiguration: { Subject: { CommonName }, ...algorithms },
        RevocationConfiguration: { CrlConfiguration: { Enabled: false } },
        IdempotencyToken: randomUUID(),
        Tags: Object.entries(tags).map(([Key, Value]) => ({ Key, Value })),
      })
      return textOf(output, 'CertificateAuthorityArn')
    },

    /** Waits while the CA is being created. */
    describe: (arn: string): Promise<Authority> =>
      poll('the private CA', CREATE_TIMEOUT_MS, async () => {
        const authority = authorityOf((await call('DescribeCertificateAuthority', arn)).CertificateAuthority)
        return authority.status === 'CREATING' ? undefined : authority
      }),

    /** The account's CAs in the server's region. */
    async list(): Promise<Authority[]> {
      const all: Authority[] = []
      let NextToken: unknown
      for (let page = 0; page === 0 || (NextToken && page < PAGES_MAX); page++) {
        const output = await call('ListCertificateAuthorities', undefined, { NextToken })
        if (Array.isArray(output.CertificateAuthorities)) pushAll(all, output.CertificateAuthorities.map(authorityOf))
        NextToken = output.NextToken
      }
      return all
    },

    certificate: async (arn: string) => pemOf(await call('GetCertificateAuthorityCertificate', arn), 'Certificate'),

    csr: (arn: string) =>
      poll("the private CA's CSR", CREATE_TIMEOUT_MS, async () =>
        pemOf(await call('GetCertificateAuthorityCsr', arn), 'Csr'),
      ),

    /** @returns PEM */
    async issue({ arn, algorithms }: Authority, { request, template, validity, names }: IssueOptions): Promise<string> {
      const SubjectAlternativeNames = names?.map(({ type, value }) => ({ [NAME_KEYS[type]]: value }))
      const output = await call('IssueCertificate', arn, {
        Csr: blob(request),
        // Not the configured key's algorithm: an existing CA may have another type of key.
        SigningAlgorithm: algorithms.SigningAlgorithm,
        TemplateArn: `arn:${parseCaArn(arn).partition}:acm-pca:::template/${template}/V1`,
        Validity:
          'days' in validity
            ? { Type: 'DAYS', Value: validity.days }
            : { Type: 'ABSOLUTE', Value: Math.floor(validity.until / 1000) },
        IdempotencyToken: randomUUID(),
        ...(SubjectAlternativeNames && { ApiPassthrough: { Extensions: { SubjectAlternativeNames } } }),
      }).catch((error: unknown) => {
        const isLimited = causeOf(error)?.kind === 'throttled' || isAwsError(error, 'LimitExceededException')
        const cause = causeOf(error)
        if (isLimited) throw new ConsulError('refused', RATE_LIMITED, { cause, kind: 'signing-rate-limited' })
        throw refused(`error issuing certificate from PCA: ${messageOf(error)}`, cause)
      })
      const CertificateArn = textOf(output, 'CertificateArn')
      // A certificate is never ready at once, and calls are rate-limited.
      await sleep(host, POLL_DELAYS_MS[0]!, stopped.signal)
      return poll(`certificate ${CertificateArn}`, ISSUE_TIMEOUT_MS, async () =>
        pemOf(await call('GetCertificate', arn, { CertificateArn }), 'Certificate'),
      )
    },

    /** Gives the CA its own certificate. @param chain absent for a root */
    async install(arn: string, certificate: string, chain?: string): Promise<void> {
      const input = { Certificate: blob(certificate), CertificateChain: chain && blob(chain) }
      await call('ImportCertificateAuthorityCertificate', arn, input)
    },

    disable: (arn: string) => call('UpdateCertificateAuthority', arn, { Status: 'DISABLED' }),

    delete: (arn: string) => call('DeleteCertificateAuthority', arn, { PermanentDeletionTimeInDays: DELETION_DAYS }),

    /** Fails the calls in progress, and all later ones. */
    stop(): void {
      stopped.abort(new Error('provider terminated'))
    },
  }
}

function valueAt(output: unknown, ...path: string[]): string {
  let found = output
  for (const name of path) found = typeof found === 'object' && found !== null ? (found as Output)[name] : undefined
  return typeof found === 'string' ? found : ''
}

function textOf(output: unknown, ...path: string[]): string {
  const text = valueAt(output, ...path)
  if (text === '') throw refused(`invalid response from AWS PCA: it has no ${path.join('.')}`)
  return text
}

function pemOf(output: Output, name: string): string {
  return `${textOf(output, name).trim()}\n`
}

function authorityOf(output: unknown): Authority {
  const configuration = 'CertificateAuthorityConfiguration'
  return {
    arn: textOf(output, 'Arn'),
    status: textOf(output, 'Status'),
    commonName: valueAt(output, configuration, 'Subject', 'CommonName'),
    algorithms: {
      KeyAlgorithm: textOf(output, configuration, 'KeyAlgorithm'),
      SigningAlgorithm: textOf(output, configuration, 'SigningAlgorithm'),
    },
  }
}
