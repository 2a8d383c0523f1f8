/** Hides the secrets of a command line, which every user of the machine can read with `ps`. */
import { HIDDEN, withoutPassword } from '../base/text/without-password.ts'

/** Flags whose value is a secret or, like `-hcl`, can hold any. */
export const SECRET_FLAGS: ReadonlySet<string> = new Set([
  ...['token', 'secret', 'encrypt', 'hcl', 'peering-token', 'login-bearer-token', 'kubernetes-service-account-jwt'],
  ...['aws-secret-access-key', 'aws-session-token', 'azure-blob-account-key'],
])
/** Flags with common names that hold a secret only in one command. */
const SECRET_FLAGS_OF: Readonly<Partial<Record<string, readonly string[]>>> = {
  acl: ['config'],
  keyring: ['install', 'remove', 'use'],
}
/** With cloud auto-join, their `key=value` pairs include credentials. */
const JOIN_FLAGS = ['retry-join', 'retry-join-wan']
/** Commands with a secret, or a stored value, among the arguments. */
const SECRET_ARGUMENTS = ['acl bootstrap', 'acl set-agent-token', 'kv import', 'kv put']

/**
 * Works without the command's flags, which are not loaded yet, and so also covers the command that `lock` runs.
 * @param argv the arguments without the program name
 */
export function withoutSecrets(argv: readonly string[]): string[] {
  if (SECRET_ARGUMENTS.includes(argv.slice(0, 2).join(' ')) && argv.length > 2) return [...argv.slice(0, 2), HIDDEN]
  const own = Object.hasOwn(SECRET_FLAGS_OF, argv[0] ?? '') ? SECRET_FLAGS_OF[argv[0]!]! : []
  const isSecret = (name = '', value = '') =>
    SECRET_FLAGS.has(name) || own.includes(name) || (JOIN_FLAGS.includes(name) && value.includes('='))
  return argv.map((word, at) => {
    if (isSecret(/^--?([\w-]+)$/.exec(argv[at - 1] ?? '')?.[1], word)) return HIDDEN
    const [start, name] = /^--?([\w-]+)=/.exec(word) ?? []
    return start !== undefined && isSecret(name, word.slice(start.length)) ? start + HIDDEN : withoutPassword(word)
  })
}
