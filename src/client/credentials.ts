/** Reads a client's token and certificates from its options, the environment and files. */

import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { TokenSource } from '../api/transport/token.ts'
import { codeOf, openError } from '../base/errno.ts'
import { messageOf } from '../base/message-of.ts'
import { decodeByMark, textOfFile } from '../base/text/file-text.ts'
import { withLineFeeds } from '../base/text/pem.ts'

export type Environment = Readonly<Record<string, string | undefined>>

/** The options or the environment are invalid. */
export class ClientConfigError extends Error {
  override name = 'ClientConfigError'
}

/**
 * Uses the first that is set, as Consul does: `tokenFile`, `token`, CONSUL_HTTP_TOKEN_FILE, CONSUL_HTTP_TOKEN.
 * @throws ClientConfigError
 */
export function readToken(
  options: { token?: string; tokenFile?: string; warn?(line: string): void },
  env: Environment,
): string | undefined {
  const token = options.token || env.CONSUL_HTTP_TOKEN
  const file = tokenFileOf(options, env)
  if (file) {
    const content = readText(file, `Error loading token file ${file} `).trim()
    if (content !== '') return checkedToken(content, `the token file ${file}`)
    const instead = token ? 'it is ignored' : 'no token is sent'
    options.warn?.(`Warning: the token file ${file} is empty, so ${instead}. Write the token's SecretID to it.`)
  }
  return token && checkedToken(token, options.token ? 'the token' : 'CONSUL_HTTP_TOKEN')
}

function tokenFileOf({ token, tokenFile }: { token?: unknown; tokenFile?: string }, env: Environment) {
  return tokenFile || (token ? undefined : env.CONSUL_HTTP_TOKEN_FILE)
}

/**
 * Like `readToken`, but a file is read again for each request, and `token` may be a function. The file is opened by its
 * path, so that a rename or a changed symlink counts. While it is missing, empty or invalid, its last token stays.
 * @throws ClientConfigError
 */
export function tokenOrSource(
  options: { token?: string | TokenSource; tokenFile?: string; warn?(line: string): void },
  env: Environment,
): string | TokenSource | undefined {
  const { token, warn } = options
  const file = tokenFileOf(options, env)
  if (typeof token === 'function') {
    if (file) throw new ClientConfigError('give either a function as token, or a tokenFile')
    return token
  }
  let last = readToken({ ...options, token }, env)
  if (!file) return last
  let warned = ''
  return () => {
    try {
      // A pipe or a terminal can be read only once, and would block.
      const content = statSync(file, { throwIfNoEntry: false })?.isFile() ? readText(file, '').trim() : ''
      if (content !== '') last = checkedToken(content, `the token file ${file}`)
      warned = ''
    } catch (error) {
      if (warned !== messageOf(error)) warn?.(`Warning: the previous token stays in use: ${messageOf(error)}`)
      warned = messageOf(error)
    }
    return last
  }
}

/**
 * Refuses text that cannot be a token's secret. The message never quotes it.
 * @param source where it came from
 * @throws ClientConfigError
 */
export function checkedToken(token: string, source: string): string {
  const problem = TOKEN_PROBLEMS.find(([pattern]) => pattern.test(token))?.[1]
  if (problem !== undefined) throw new ClientConfigError(`${source} ${problem}`)
  return token
}

const TOKEN_PROBLEMS: readonly [pattern: RegExp, problem: string][] = [
  [
    /\bSecretID"?:/,
    'has the output of a command such as "consul acl bootstrap": keep only the value after SecretID, without quotes',
  ],
  [
    /\r$/,
    `ends in a carriage return, as from a file with Windows line endings: remove it, for example with tr -d '\\r'`,
  ],
  [/[\r\n]/, 'has a line break: keep only the SecretID'],
  // What an HTTP header cannot carry.
  [/[^\t -~\x80-\xff]/, 'has an invisible or typographic character, as from a web page: copy the SecretID again'],
]

export function readFolder(path: string): string[] {
  try {
    // Not every file in it need be text.
    return readdirSync(path).map((name) => decodeByMark(readFileSync(join(path, name))))
  } catch (error) {
    throw new ClientConfigError(`Error loading CA Path: ${openError(error, path)}`)
  }
}

export function readText(path: string, errorPrefix: string): string {
  try {
    return textOfFile(readFileSync(path))
  } catch (error) {
    const reason = codeOf(error) === undefined ? `read ${path}: ${messageOf(error)}` : openError(error, path)
    throw new ClientConfigError(`${errorPrefix === '' ? '' : `${errorPrefix}: `}${reason}`)
  }
}

/** Reads a client certificate and its key. A pair that TLS rejects is reported with Go's messages, not OpenSSL's. */
export function readKeyPair(certFile: string, keyFile: string): { cert: string; key: string } {
  const pair = { cert: withLineFeeds(readText(certFile, '')), key: withLineFeeds(readText(keyFile, '')) }
  try {
    // Loaded here, because most commands use no TLS.
    process.getBuiltinModule('node:tls').createSecureContext({ ...pair, ca: [] })
    return pair
  } catch (error) {
    throw new ClientConfigError(`tls: ${keyPairProblem(pair, error)}`)
  }
}

function keyPairProblem({ cert, key }: { cert: string; key: string }, error: unknown): string {
  if (!cert.includes('-----BEGIN')) return 'failed to find any PEM data in certificate input'
  if (!key.includes('-----BEGIN')) return 'failed to find any PEM data in key input'
  if (!cert.includes('CERTIFICATE-----'))
    return 'failed to find a certificate in certificate input: are the files switched?'
  if (!key.includes('PRIVATE KEY-----')) return 'failed to find a private key in key input'
  if (key.includes('ENCRYPTED')) return 'the private key is encrypted: decrypt it first, for example with openssl pkey'
  if (codeOf(error) === 'ERR_OSSL_X509_KEY_VALUES_MISMATCH') return 'private key does not match public key'
  return `invalid client certificate or key: ${messageOf(error)}`
}
