/** The names on which the build (scripts/command.ts) and the loader agree. */

/** The script that Node.js runs. Files shipped with the program are located relative to its URL. */
export const START = './consul.cjs'

/** The chunks with which a process or a thread begins, and their modules. */
export const ENTRIES = {
  main: 'src/main/main.ts',
  signer: 'src/host/x509/previous-release-helper.ts',
  user: 'src/tools/as-user/helper.ts',
  watchdog: 'src/host/process/watchdog.ts',
  worker: 'src/agent/server/workers/entry.ts',
} as const

/** Precedes the name of a module of Node.js that is to be loaded when one of its exports is first used. */
export const LAZY_PREFIX = 'lazy:'

/** @param build a hash of the chunks, so that the files of two builds are never mixed, even in one folder */
export const chunksFile = (build: string) => `${build}.chunks`

export const CODE_CACHE_SUFFIX = '.code'

/** A code cache is specific to the platform, the architecture and the version of Node.js. */
export const codeCacheFile = (build: string) =>
  `${build}.${process.platform}-${process.arch}-${process.version}${CODE_CACHE_SUFFIX}`

/** The member of a checkout's pack that lists the sources of an entry or of a command. */
export const sourcesMember = (chunk: string) => `${chunk}.sources`
