/** Redacts passwords in URLs, and the arguments of commands, for logs and other output. */

/** Replacement for a redacted secret. */
export const HIDDEN = 'hidden'

const PASSWORD = /(:\/\/[^\s/?#:@"]*):([^\s/?#"]*)@/g

/** `https://user:password@host` becomes `https://user:hidden@host`. */
export function withoutPassword(text: string): string {
  return text.replaceAll(PASSWORD, `$1:${HIDDEN}@`)
}

/** Returns the passwords that `withoutPassword` redacts, without decoding them. */
export function passwordsIn(text: string): string[] {
  return [...text.matchAll(PASSWORD)].map(([, , password = '']) => password)
}

/** Only the program of a command line: any argument, or a variable that is set before it, may be a secret. */
export function withoutArguments(command: string): string {
  const [program = '', argument] = command.trim().split(/\s+/, 2)
  if (program.includes('=')) return HIDDEN
  return argument === undefined ? program : `${program} ${HIDDEN}`
}
