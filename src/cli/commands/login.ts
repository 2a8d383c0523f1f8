/**
 * `consul login` and `logout`: obtain an ACL token from an auth method, and destroy it. OIDC logins go through a
 * browser that redirects back to this command. Source: Consul's command/login/login.go.
 */

import { randomBytes } from 'node:crypto'
import type { AclToken } from '../../api/endpoints/acl.ts'
import type { Consul } from '../../api/index.ts'
import { systemErrorMessage } from '../../base/errno.ts'
import type { FlagValues } from '../../base/go/flags.ts'
import { messageOf } from '../../base/message-of.ts'
import { makeFolders } from '../../host/disk/folders.ts'
import { rename } from '../../host/process/platform/files.ts'
import { withAgent } from '../client.ts'
import { command, fail, type Io } from '../command.ts'
import { boolFlag, pairsFlag, stringFlag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS, HTTP_FLAGS, type HttpFlagValues } from '../http-flags.ts'
import { readTextFile } from '../input.ts'

const AWS_FLAGS = [
  stringFlag('aws-access-key-id', 'AWS access key ID for signing the request. Requires -aws-secret-access-key.'),
  boolFlag('aws-auto-bearer-token', 'Build the bearer token from AWS credentials. For aws-iam auth methods.'),
  stringFlag('aws-iam-endpoint', 'URL of the AWS IAM endpoint, for -aws-include-entity.'),
  boolFlag('aws-include-entity', 'Include a signed request for the IAM role or user in the bearer token.'),
  stringFlag('aws-region', 'AWS region for API calls. Must match the region of -aws-sts-endpoint.'),
  stringFlag('aws-secret-access-key', 'Secret key that belongs to -aws-access-key-id.'),
  stringFlag(
    'aws-server-id-header-value',
    'Server ID header value that the auth method expects in the signed request, to prevent replay attacks.',
  ),
  stringFlag('aws-session-token', 'AWS session token. Requires both AWS key flags.'),
  stringFlag('aws-sts-endpoint', 'URL of the AWS STS endpoint.'),
] as const
const CALLBACK_ADDRESS = 'localhost:8550'

const login = command({
  usage: 'consul login [options]',
  about: `Exchanges a bearer token for an ACL token through an auth method, and writes the ACL token to a file. Use "consul logout" to destroy it.

    $ consul login -method=minikube -bearer-token-file=/run/secrets/kubernetes.io/serviceaccount/token -token-sink-file=consul.token

With -aws-auto-bearer-token, the bearer token is a request signed with your AWS credentials.

    $ consul login -method=aws -aws-auto-bearer-token -token-sink-file=consul.token

With -type=oidc, you log in to your OIDC provider in a browser instead of supplying a bearer token.

    $ consul login -method=sso -type=oidc -token-sink-file=consul.token`,
  flags: [
    ...ALL_HTTP_FLAGS,
    ...AWS_FLAGS,
    stringFlag('bearer-token-file', 'File containing the bearer token.'),
    pairsFlag('meta', 'Metadata of the new token, as key=value. May be repeated.'),
    stringFlag('method', 'Name of the auth method.'),
    stringFlag(
      'oidc-callback-listen-addr',
      'Listen address for the browser redirect, with -type=oidc. The auth method must allow the redirect URI http://ADDRESS/oidc/callback.',
      `"${CALLBACK_ADDRESS}"`,
    ),
    stringFlag('token-sink-file', "File to write the new token's secret ID to."),
    stringFlag('type', 'Type of the auth method. Only "oidc", for a browser login, needs to be specified.'),
  ],
  async run(io, flags, rest) {
    const { method = '', meta, type = '' } = flags
    const sink = flags['token-sink-file'] ?? ''
    if (rest.length > 0) return fail(io, 'Should have no non-flag arguments.')
    if (method === '') return fail(io, "Missing required '-method' flag")
    if (sink === '') return fail(io, "Missing required '-token-sink-file' flag")
    if (type === 'oidc') {
      const address = flags['oidc-callback-listen-addr'] || CALLBACK_ADDRESS
      return logIn(io, flags, sink, (consul) => loginWithBrowser(io, consul, address, method, meta))
    }
    let bearer: string
    try {
      bearer = await bearerToken(io, flags)
    } catch (error) {
      return fail(io, messageOf(error))
    }
    const request = { AuthMethod: method, BearerToken: bearer, ...(meta !== undefined && { Meta: meta }) }
    return logIn(io, flags, sink, (consul) => consul.acl.login(request))
  },
})

const logout = command({
  usage: 'consul logout [options]',
  about: 'Destroys the token that this command runs with. It must have been created by "consul login".',
  flags: HTTP_FLAGS,
  async run(io, flags, rest) {
    if (rest.length > 0) return fail(io, 'Should have no non-flag arguments.')
    return withAgent(io, flags, 'Error destroying token', async (consul) => {
      await consul.acl.logout()
      return 0
    })
  },
})

export const commands = { login, logout }

type BearerFlags = FlagValues<typeof AWS_FLAGS> & { 'bearer-token-file'?: string }

/** @throws Error with the message to print */
async function bearerToken(io: Io, flags: BearerFlags): Promise<string> {
  const file = flags['bearer-token-file'] ?? ''
  const problem = awsFlagsError(flags)
  if (problem !== undefined) throw new Error(problem)
  if (flags['aws-auto-bearer-token']) {
    if (file !== '') throw new Error("Cannot use '-bearer-token-file' flag with '-aws-auto-bearer-token'")
    const { awsBearerToken } = await import('./login-aws.ts')
    return awsBearerToken(io.env, {
      includeEntity: flags['aws-include-entity'],
      serverId: flags['aws-server-id-header-value'],
      region: flags['aws-region'],
      accessKeyId: flags['aws-access-key-id'],
      secretAccessKey: flags['aws-secret-access-key'],
      sessionToken: flags['aws-session-token'],
      endpoints: { sts: flags['aws-sts-endpoint'], iam: flags['aws-iam-endpoint'] },
    }).catch((error: Error) => {
      throw new Error(`Error with aws-iam auth method: ${error.message}`)
    })
  }
  if (file === '') throw new Error("Missing required '-bearer-token-file' flag")
  const bearer = readTextFile(file).trim()
  if (bearer === '') throw new Error(`No bearer token found in ${file}`)
  return bearer
}

function awsFlagsError(flags: BearerFlags): string | undefined {
  const { 'aws-access-key-id': keyId, 'aws-secret-access-key': secret } = flags
  if (!flags['aws-auto-bearer-token'] && AWS_FLAGS.some(({ name }) => flags[name])) {
    return "Missing '-aws-auto-bearer-token' flag"
  }
  if (keyId && !secret) return "Missing '-aws-secret-access-key' flag"
  if (secret && !keyId) return "Missing '-aws-access-key-id' flag"
  if (flags['aws-session-token'] && !keyId) return "Missing '-aws-access-key-id' and '-aws-secret-access-key' flags"
  return undefined
}

/**
 * Logs in without sending a token: CONSUL_HTTP_TOKEN_FILE may name the `-token-sink-file` that is about to be written.
 */
function logIn(
  io: Io,
  flags: HttpFlagValues,
  sink: string,
  authenticate: (consul: Consul) => Promise<AclToken>,
): Promise<number> {
  const env = { ...io.env, CONSUL_HTTP_TOKEN: undefined, CONSUL_HTTP_TOKEN_FILE: undefined }
  return withAgent({ ...io, env }, { ...flags, token: '', 'token-file': '' }, 'Error logging in', async (consul) => {
    const { SecretID } = await authenticate(consul)
    try {
      await writeSecret(sink, SecretID)
      return 0
    } catch (error) {
      return fail(io, `Error writing token to file sink: ${fileErrorMessage(error, sink)}`)
    }
  })
}

/** Writes the secret atomically, because other processes may be reading it, and readable only by the owner. */
async function writeSecret(path: string, secret: string): Promise<void> {
  const { closeSync, fsyncSync, openSync, rmSync, writeFileSync } = await import('node:fs')
  const { dirname } = await import('node:path')
  await makeFolders(dirname(path), 0o755)
  const tempPath = `${path}-${randomBytes(8).toString('hex')}.tmp`
  try {
    const file = openSync(tempPath, 'wx', 0o600)
    try {
      writeFileSync(file, secret)
      fsyncSync(file)
    } finally {
      closeSync(file)
    }
    await rename(tempPath, path)
  } catch (error) {
    rmSync(tempPath, { force: true })
    throw error
  }
}

function fileErrorMessage(error: unknown, file: string): string {
  const { syscall = 'write', path = file, dest } = error as NodeJS.ErrnoException & { dest?: string }
  return `${syscall} ${path}${dest === undefined ? '' : ` ${dest}`}: ${systemErrorMessage(error)}`
}

async function loginWithBrowser(
  io: Io,
  consul: Consul,
  address: string,
  AuthMethod: string,
  Meta: Record<string, string> | undefined,
): Promise<AclToken> {
  const { listenForCallback, openBrowser } = await import('../browser.ts')
  const { interruptible } = await import('../interrupt.ts')
  const ClientNonce = randomBytes(20).toString('hex')
  return interruptible(async (signal) => {
    const callback = await listenForCallback(address, signal)
    try {
      const request = { AuthMethod, RedirectURI: callback.url, ClientNonce, ...(Meta !== undefined && { Meta }) }
      const url = await consul.acl.oidcAuthUrl(request)
      io.out(`\nComplete the login via your OIDC provider. Launching browser to:\n\n    ${url}\n`)
      openBrowser(url, io.env)
      const { State, Code } = await callback.result
      return await consul.acl.oidcCallback({ AuthMethod, State, Code, ClientNonce })
    } finally {
      callback.close()
    }
  })
}
