/** Finds the regular expressions of the product: all literals, and those that modules build while they load. */
import { globSync, readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { type Options, parse, type Token, tokTypes } from 'acorn'

export interface FoundRegexp {
  source: string
  flags: string
  /** `file:line`, or only the file for one that is built. */
  where: string
}

const ROOT = new URL('../../../', import.meta.url)
const NOT_PRODUCT = /\.(?:test|testing|suite)\.ts$|\/testdata\//

export async function findRegexps(): Promise<FoundRegexp[]> {
  const files = globSync('src/**/*.ts', { cwd: ROOT }).filter((file) => !NOT_PRODUCT.test(file))
  const texts = files.sort().map((file) => ({ file, text: readFileSync(new URL(file, ROOT), 'utf8') }))
  const builders = texts.filter(({ text }) => text.includes('RegExp(')).map(({ file }) => file)
  return [...texts.flatMap(({ file, text }) => literalsIn(file, text)), ...(await builtBy(builders))]
}

export function literalsIn(file: string, text: string): FoundRegexp[] {
  const tokens: Token[] = []
  const options: Options = { ecmaVersion: 'latest', sourceType: 'module', onToken: tokens }
  // Types are replaced by spaces, so positions stay the same.
  parse(stripTypeScriptTypes(text), options)
  return tokens
    .filter(({ type }) => type === tokTypes.regexp)
    .map(({ start, end }) => {
      const close = text.lastIndexOf('/', end - 1)
      const line = text.slice(0, start).split('\n').length
      return { source: text.slice(start + 1, close), flags: text.slice(close + 1, end), where: `${file}:${line}` }
    })
}

/** Loads the modules, and records their calls of the constructor. */
async function builtBy(files: readonly string[]): Promise<FoundRegexp[]> {
  const found: FoundRegexp[] = []
  const original = RegExp
  globalThis.RegExp = new Proxy(original, {
    construct(target, args: ConstructorParameters<RegExpConstructor>) {
      const built = new target(...args)
      const caller = new Error().stack?.split('\n')[2] ?? ''
      const where = files.find((file) => caller.includes(new URL(file, ROOT).href))
      if (where !== undefined) found.push({ source: built.source, flags: built.flags, where })
      return built
    },
  })
  try {
    for (const file of files) await import(new URL(file, ROOT).href)
  } finally {
    globalThis.RegExp = original
  }
  return found
}
