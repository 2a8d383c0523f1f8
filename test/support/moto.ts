/** Runs moto, a mock of AWS's APIs, on 127.0.0.1. Tests prepare and inspect its state through boto3. */
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { SignedRequest } from '../../src/host/aws/types.ts'
import { awsEnvironment, TEST_KEYS } from './aws.ts'
import { installed, needs } from './programs.ts'

const MOTO = installed('moto')
/** For the `skip` option of tests. */
export const NO_MOTO = MOTO === undefined && needs('moto')
export const MOTO_ACCOUNT = '123456789012'
export const MOTO_REGION = 'us-east-1'

export interface Moto {
  url: string
  /** Points all AWS endpoints at moto, with keys that it accepts until `enforceAuth`. It names no region. */
  env: Record<string, string>
  /**
   * Calls boto3, as an administrator. Timestamps come back as strings.
   * @param method in snake case: `run_instances`
   */
  call<T = unknown>(service: string, method: string, params?: object, region?: string): Promise<T>
  /** Creates an IAM user with an access key, and a policy that allows these actions. */
  createUser(name: string, actions?: string[]): Promise<MotoUser>
  /** Makes moto verify signatures and IAM policies. By default it accepts any request. */
  enforceAuth(enabled: boolean): Promise<void>
  /** The signature that botocore computes for a request. */
  signature(request: SignedRequest, service: string, region: string, secretAccessKey: string): Promise<string>
  stop(): Promise<void>
}

export interface MotoUser {
  arn: string
  accessKeyId: string
  secretAccessKey: string
}

export async function startMoto(): Promise<Moto> {
  const child = spawn('python3', ['-s', join(import.meta.dirname, 'moto-server.py')], {
    env: {
      PATH: process.env.PATH,
      PYTHONPATH: MOTO,
      MOTO_EC2_LOAD_DEFAULT_AMIS: 'false',
      ...awsEnvironment(),
      ...TEST_KEYS,
    },
  })
  let output = ''
  child.stderr.on('data', (chunk) => (output += chunk))
  for (const emitter of [child, child.stdin]) emitter.on('error', (error) => (output += error.message))
  const closed = new Promise((done) => child.on('close', done))
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()

  async function reply<T>(): Promise<T> {
    const { done, value } = await lines.next()
    if (done) throw new Error(`moto exited: ${await closed}\n${output}`)
    const { result, error } = JSON.parse(value) as { result: T; error?: string }
    if (error !== undefined) throw new Error(`${error}\n${output}`)
    return result
  }

  function run<T>(...command: unknown[]): Promise<T> {
    child.stdin.write(`${JSON.stringify(command)}\n`)
    return reply()
  }

  const call: Moto['call'] = (service, method, params = {}, region = MOTO_REGION) =>
    run('call', service, region, method, params)
  const url = await reply<string>()
  return {
    url,
    env: { ...awsEnvironment(url), ...TEST_KEYS },
    call,
    async createUser(UserName, Action = ['*']) {
      const { User } = await call<{ User: { Arn: string } }>('iam', 'create_user', { UserName })
      const policy = { Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action, Resource: '*' }] }
      await call('iam', 'put_user_policy', { UserName, PolicyName: 'test', PolicyDocument: JSON.stringify(policy) })
      type Created = { AccessKey: { AccessKeyId: string; SecretAccessKey: string } }
      const { AccessKey } = await call<Created>('iam', 'create_access_key', { UserName })
      return { arn: User.Arn, accessKeyId: AccessKey.AccessKeyId, secretAccessKey: AccessKey.SecretAccessKey }
    },
    enforceAuth: (enabled) => run('enforceAuth', enabled),
    signature: (...args) => run('signature', ...args),
    async stop() {
      child.kill('SIGKILL')
      await closed
    },
  }
}
