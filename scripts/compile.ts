/**
 * Writes the V8 code caches of the command's chunks (command.ts). Reading a function from a cache takes a sixth of the
 * time of compiling it, but is wasted if it is never called. So what an agent loads at its start, the bundles and the
 * large libraries have only the functions that a warm-up has called (warm-up.ts). Any other chunk is loaded because it
 * is about to be used, and has all.
 *
 *   node FLAGS compile.ts FOLDER BUILD
 */
import { writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { Script } from 'node:vm'
import { messageOf } from '../src/base/message-of.ts'
import { makeLoader } from '../src/main/built/loader.ts'
import { chunksFile, codeCacheFile, START, sourcesMember } from '../src/main/built/names.ts'
import { encodePack, type Pack, packOnDisk } from '../src/main/built/pack.ts'
import type * as main from '../src/main/main.ts'
import { BUNDLE_PREFIX } from './bundles.ts'
import { type Program, warmUpCluster, warmUpDevAgent } from './warm-up.ts'

/** A larger chunk is a library or a generated schema, of which little is used. */
const WHOLE_BYTES_MAX = 64_000

const folder = resolve(process.argv[2]!)
const start = join(folder, START)
const build = process.argv[3]!
const pack = packOnDisk(join(folder, chunksFile(build)))

/** For the processes that load the chunks of a bundle one by one, such as read workers. */
const withoutBundles: Pack = {
  ...pack,
  read: (name) => (name.startsWith(BUNDLE_PREFIX) ? Buffer.from('() => {}') : pack.read(name)),
}

const warmed = new Map<string, Script>()
const ofStarts = new Set<string>()

/** Each run evaluates its own copy of the modules, as a new process would. V8 shares their compiled functions. */
function programOf(chunks: Pack): Program {
  return (argv, io) => {
    let isStarting = argv[0] === 'agent'
    function onCompiled(chunk: string, script: Script): void {
      if (chunk.startsWith(BUNDLE_PREFIX) && chunks === withoutBundles) return
      if (!warmed.has(chunk)) warmed.set(chunk, script)
      if (isStarting) ofStarts.add(chunk)
    }
    function out(line: string): void {
      isStarting &&= !line.includes('Consul agent running!')
      io.out(line)
    }
    const cache = { read: () => undefined, onCompiled }
    const loader = makeLoader({ filename: start, chunks, cache, require: createRequire(start) })
    return (loader.load('main') as typeof main).main(argv, { ...io, out })
  }
}

/** The flag is restored at once, because a cache is valid only under the flags with which it is written. */
function compileWhole(source: string): Script {
  setFlagsFromString('--no-lazy')
  const script = new Script(source)
  setFlagsFromString('--lazy')
  return script
}

function scriptOf(chunk: string): Script {
  const source = pack.read(chunk)!.toString('latin1')
  const isPartial = ofStarts.has(chunk) || chunk.startsWith(BUNDLE_PREFIX) || source.length > WHOLE_BYTES_MAX
  return isPartial ? (warmed.get(chunk) ?? new Script(source)) : compileWhole(source)
}

// Each agent listens for the signals of this process.
process.setMaxListeners(0)
// A cache marks the functions that had baseline code, and each start would compile all of them again, used or not.
setFlagsFromString('--no-sparkplug')
await Promise.all([
  warmUpDevAgent(programOf(pack)),
  warmUpDevAgent(programOf(withoutBundles)),
  // It needs a temporary folder. The caches are worth having without it.
  warmUpCluster(programOf(pack)).catch((error: unknown) => {
    console.error(`An agent's first requests will be slower, because their warm-up failed: ${messageOf(error)}`)
  }),
])
setFlagsFromString('--sparkplug')
const chunks = pack.names().filter((name) => !name.endsWith(sourcesMember('')))
const caches = new Map(chunks.map((chunk) => [chunk, scriptOf(chunk).createCachedData()]))
writeFileSync(join(folder, codeCacheFile(build)), encodePack(caches))
process.exit()
