/** Rewrites the source so that each permission check reports to watch.ts. Line numbers stay the same. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Plugin } from 'esbuild'
import { type CheckedFile, findChecks, type Kind } from './find.ts'

const WATCH = join(import.meta.dirname, 'watch.ts')

/** The code that goes before and after a check. */
const WRAPPERS: Record<Kind, (id: string) => [string, string]> = {
  question: (id) => [`$checks.answer(${id},`, ')'],
  throw: (id) => [`{if($checks.refuses(${id}))`, '}'],
  helper: (id) => [`$checks.watched(${id},`, ')'],
}

export function instrument({ code, checks }: CheckedFile): string {
  const insertions = checks.flatMap(({ id, kind, start, end }) => {
    const [before, after] = WRAPPERS[kind](JSON.stringify(id))
    return [
      { at: start, text: before },
      { at: end, text: after },
    ]
  })
  let result = `import * as $checks from ${JSON.stringify(WATCH)};`
  let copied = 0
  for (const { at, text } of insertions.sort((a, b) => a.at - b.at)) {
    result += code.slice(copied, at) + text
    copied = at
  }
  return result + code.slice(copied)
}

/** @returns JavaScript, by the absolute paths of the files that it replaces */
function instrumentedSources(root: string): Record<string, string> {
  return Object.fromEntries([...findChecks(root)].map(([file, checked]) => [join(root, file), instrument(checked)]))
}

/** @returns the path of a new file in `folder`, for preload.ts */
export function writeInstrumented(root: string, folder: string): string {
  const path = join(folder, 'instrumented.json')
  writeFileSync(path, JSON.stringify(instrumentedSources(root)))
  return path
}

/** Instruments a build of the command, so that the agents' processes report too. */
export function instrumenting(root: string): Plugin {
  const sources = instrumentedSources(root)
  return {
    name: 'permission-checks',
    setup(context) {
      context.onLoad({ filter: /\.ts$/ }, ({ path }) => (path in sources ? { contents: sources[path]! } : undefined))
    },
  }
}
