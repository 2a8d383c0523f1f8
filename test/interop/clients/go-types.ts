/**
 * Reads the names of the exported structs and their JSON fields from the Go client's source. Run as a program, it
 * renews their recording, which is for machines without the module.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib'
import { NEWEST_GO, NEWEST_GO_CLIENT } from '../../support/programs.ts'

/** By struct and field, the name of the field's type without pointers, slices and maps. */
export type GoTypes = Record<string, Record<string, string>>

export interface GoClient {
  module: string
  structs: GoTypes
  /** The struct of each kind of config entry. */
  kinds: Record<string, string>
}

const RECORDING = join(import.meta.dirname, 'testdata/go-types.json.br')

export const recordedClient = (): GoClient => JSON.parse(brotliDecompressSync(readFileSync(RECORDING)).toString())

/** It relies on gofmt's layout. */
export function installedClient(): GoClient {
  const folder = join(NEWEST_GO.GOMODCACHE!, NEWEST_GO_CLIENT)
  const files = readdirSync(folder).filter((name) => /(?<!_test)\.go$/.test(name))
  const source = files.map((name) => readFileSync(join(folder, name), 'utf8')).join('\n')
  const bodies = new Map([...source.matchAll(/^type ([A-Z]\w*) struct \{\n(.*?)^\}/gms)].map(([, a, b]) => [a!, b!]))
  const aliases = new Map([...source.matchAll(/^type (\w+) (?:= )?([^\s{]+)$/gm)].map(([, a, b]) => [a!, b!]))

  function bare(type: string): string {
    const name = type.replace(/^(\*|\[\]|map\[\w+\])+/, '')
    return aliases.has(name) ? bare(aliases.get(name)!) : name
  }

  function fieldsOf(struct: string): [string, string][] {
    return [...(bodies.get(struct) ?? '').matchAll(/^\t\*?([A-Z]\w*)(?: +([^\s`/]+))?(.*)$/gm)].flatMap(
      ([, name, type, rest]): [string, string][] => {
        const json = /`.*\bjson:"([^,"]*)/.exec(rest!)?.[1]
        if (json === '-') return []
        return type === undefined ? fieldsOf(name!) : [[json || name!, bare(type)]]
      },
    )
  }

  const kinds = [...source.matchAll(/^\tcase (\w+):\n\t\treturn &(\w+ConfigEntry|\w+Entry)\{/gm)].map(
    ([, name, struct]) => [new RegExp(`^\\t${name} +(?:string +)?= "(.*)"`, 'm').exec(source)![1], struct],
  )
  const structs = [...bodies.keys()].map((name) => [name, Object.fromEntries(fieldsOf(name))])
  return { module: NEWEST_GO_CLIENT, structs: Object.fromEntries(structs), kinds: Object.fromEntries(kinds) }
}

if (import.meta.main) writeFileSync(RECORDING, brotliCompressSync(JSON.stringify(installedClient())))
