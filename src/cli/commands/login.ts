/**
 * `consul login` and `logout`: a token for somebody whom an auth method knows, and its end. With methods of the type oidc people
 * prove who they are in a browser, which comes back here. Source: Consul's command/login/login.go.
 */
import { randomBytes } from 'node:crypto'
import type { AclToken } from '../../api/acl.ts'
import type { Consul } from '../../api/index.ts'
import { openError, systemWords } from '../../base/system-words.ts'
import { makeFolders } from '../../host/disk/folders.ts'
import { withAgent } from '../client.ts'
import { command, type Io } from '../command.ts'
import { pairs, text, yes } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS, CLIENT_FLAGS, type HttpFlagValues, SERVER_FLAGS } from '../http-flags.ts'

const AWS_FLAGS = [
  text('aws-access-key-id', 'AWS access key to sign with. With -aws-secret-access-key.'),
  yes('aws-auto-bearer-token', 'Make the bearer token from AWS credentials. For auth methods of the type aws-iam.'),
  yes('aws-include-entity', 'Prove the IAM role or user in the bearer token too.'),
  text('aws-region', 'Region of the calls to AWS, that of -aws-sts-endpoint.'),
  text('aws-secret-access-key', 'The secret of -aws-access-key-id.'),
  text('aws-server-id-header-value', 'Value that the auth method expects in the signed request, against replays.'),
  text('aws-session-token', 'AWS session token, with both AWS keys.'),
  text('aws-sts-endpoint', "URL of AWS's token service."),
] as const
const CALLBACK_ADDRESS = 'localhost:8550'

const login = command({
  usage: 'consul login [options]',
  about: `Trades a bearer token, that an auth method accepts, for an ACL token, and writes that to a file. "consul logout" ends it.

    $ consul login -method=minikube -bearer-token-file=/run/secrets/kubernetes.io/serviceaccount/token -token-sink-file=consul.token

With -type=oidc there is no bearer token: you log in at your OpenID provider, in a browser.

    $ consul login -method=sso -type=oidc -token-sink-file=consul.token`,
  flags: [
    ...ALL_HTTP_FLAGS,
    ...AWS_FLAGS,
    text('bearer-token-file', 'File with the bearer token.'),
    pairs('meta', 'Metadata of the new token, as key=value. May be repeated.'),
    text('method', 'Name of the auth method.'),
    text(
      'oidc-callback-listen-addr',
      'Where this command waits for the browser to come back from the provider, with -type=oidc. The method must allow http://, this address and /oidc/callback.',
      `"${CALLBACK_ADDRESS}"`,
    ),
    text('token-sink-file', 'File that the secret of the new token is written to.'),
    text('type', 'Type of the auth method: "oidc" for a login with a browser. Others need not be named.'),
  ],
  async run(io, flags, rest) {
    const { method = '', meta, type = '' } = flags
    const sink = flags['token-sink-file'] ?? ''
    if (rest.length > 0) return fail(io, 'Should have no non-flag arguments.')
    if (method === '') return fail(io, "Missing required '-method' flag")
    if (sink === '') return fail(io, "Missing required '-token-sink-file' flag")
    if (type === 'oidc') {
      const address = flags['oidc-callback-listen-addr'] || CALLBACK_ADDRESS
      return logIn(io, flags, sink, (consul) => byBrowser(io, consul, address, method, meta))
    }
    if (AWS_FLAGS.some(({ name }) => flags[name] !== undefined)) {
      return fail(io, 'Auth methods of the type aws-iam are not available in Proconsul.')
    }
    const file = flags['bearer-token-file'] ?? ''
    if (file === '') return fail(io, "Missing required '-bearer-token-file' flag")
    const { readFileSync } = await import('node:fs')
    let bearer: string
    try {
      bearer = readFileSync(file, 'utf8').trim()
    } catch (error) {
      return fail(io, openError(error, file))
    }
    if (bearer === '') return fail(io, `No bearer token found in ${file}`)
    const wish = { AuthMethod: method, BearerToken: bearer, ...(meta !== undefined && { Meta: meta }) }
    return logIn(io, flags, sink, (consul) => consul.acl.login(wish))
  },
})

const logout = command({
  usage: 'consul logout [options]',
  about: 'Ends the token that "consul login" has made, which is the one this command asks with.',
  flags: [...CLIENT_FLAGS, ...SERVER_FLAGS],
  async run(io, flags, rest) {
    if (rest.length > 0) return fail(io, 'Should have no non-flag arguments.')
    return withAgent(io, flags, 'Error destroying token', async (consul) => {
      await consul.acl.logout()
      return 0
    })
  },
})

export const commands = { login, logout }

function fail(io: Io, why: string): number {
  io.err(why)
  return 1
}

/** Whoever logs in shows no token: the one that the environment names may be the one that is to be written. */
function logIn(
  io: Io,
  flags: HttpFlagValues,
  sink: string,
  ask: (consul: Consul) => Promise<AclToken>,
): Promise<number> {
  const env = { ...io.env, CONSUL_HTTP_TOKEN: undefined, CONSUL_HTTP_TOKEN_FILE: undefined }
  return withAgent({ ...io, env }, { ...flags, token: '', 'token-file': '' }, 'Error logging in', async (consul) => {
    const { SecretID } = await ask(consul)
    try {
      await keepSecret(sink, SecretID)
      return 0
    } catch (error) {
      return fail(io, `Error writing token to file sink: ${fileFault(error, sink)}`)
    }
  })
}

/** Whole or not at all, since others read it meanwhile; and for its owner alone. */
async function keepSecret(path: string, secret: string): Promise<void> {
  const { closeSync, fsyncSync, openSync, renameSync, rmSync, writeFileSync } = await import('node:fs')
  const { dirname } = await import('node:path')
  await makeFolders(dirname(path), 0o755)
  const unfinished = `${path}-${randomBytes(8).toString('hex')}.tmp`
  try {
    const file = openSync(unfinished, 'wx', 0o600)
    try {
      writeFileSync(file, secret)
      fsyncSync(file)
    } finally {
      closeSync(file)
    }
    renameSync(unfinished, path)
  } catch (error) {
    rmSync(unfinished, { force: true })
    throw error
  }
}

function fileFault(error: unknown, file: string): string {
  const { syscall = 'write', path = file, dest } = error as NodeJS.ErrnoException & { dest?: string }
  return `${syscall} ${path}${dest === undefined ? '' : ` ${dest}`}: ${systemWords(error)}`
}

async function byBrowser(
  io: Io,
  consul: Consul,
  address: string,
  AuthMethod: string,
  Meta: Record<string, string> | undefined,
): Promise<AclToken> {
  const { awaitBrowser, openBrowser } = await import('../browser.ts')
  const { interruptible } = await import('../interrupt.ts')
  const ClientNonce = randomBytes(20).toString('hex')
  return interruptible(async (signal) => {
    const back = await awaitBrowser(address, signal)
    try {
      const wish = { AuthMethod, RedirectURI: back.url, ClientNonce, ...(Meta !== undefined && { Meta }) }
      const url = await consul.acl.oidcAuthUrl(wish)
      io.out(`\nComplete the login via your OIDC provider. Launching browser to:\n\n    ${url}\n`)
      openBrowser(url, io.env)
      const { State, Code } = await back.answer
      return await consul.acl.oidcCallback({ AuthMethod, State, Code, ClientNonce })
    } finally {
      back.close()
    }
  })
}
