/**
 * Tables of fields. Names and types come from a declaration, and the descriptions from `descriptions/`, where they add
 * nothing to the agent's bundles. Each is checked against the other.
 */
import type { Declared, DeclaredField } from './declared.ts'
import { anchor, code, type Row, table } from './markdown.ts'

const TITLE = Symbol('title')
const IS_REPEATED = Symbol('repeated')

/**
 * One line of Markdown by field name; for an object, also the descriptions of its fields. Names match without case and
 * underscores, so that `EnableTagOverride` also describes the configuration key `enable_tag_override`. Rows have the
 * order of the descriptions.
 */
export interface Descriptions {
  readonly [field: string]: string | readonly [string, Descriptions | (() => Descriptions)]
  readonly [TITLE]?: string
  readonly [IS_REPEATED]?: true
}

/** Gives an object a section of its own, to which fields link instead of repeating its rows. */
export const section = (title: string, fields: Descriptions): Descriptions => ({ ...fields, [TITLE]: title })

/**
 * Marks fields that are listed under another name, to which the object's description refers. They are still checked
 * against the declaration, but get no rows.
 */
export const repeated = (fields: Descriptions): Descriptions => ({ ...fields, [IS_REPEATED]: true })

const normalized = (name: string) => name.replaceAll('_', '').toLowerCase()

/** The described fields, each with whether any declaration has it. A copy of a table counts as the same. */
const described = new Map<string, boolean>()

/** The descriptions that no declaration had a field for, in the pages generated so far. */
export const unusedDescriptions = (): string[] => [...described].filter(([, used]) => !used).map(([name]) => name)

/** The tables of one page. */
export class FieldTables {
  readonly #sections = new Map<string, { fields: Descriptions; declared: DeclaredField[] }>()
  readonly #noun: string

  /** @param noun the heading of the first column */
  constructor(noun: 'field' | 'key') {
    this.#noun = noun
  }

  /** @param what names the object in errors. @throws if a field lacks its description */
  table(what: string, declared: readonly DeclaredField[], fields: Descriptions): string {
    return table([this.#noun, 'type', 'description'], this.rows(what, '', declared, fields))
  }

  /** Links to the section of an object, and adds that section to the page. */
  link(declared: Declared, fields: Descriptions): string {
    const title = fields[TITLE]!
    const known = this.#sections.get(title) ?? { fields, declared: [] }
    // Where the declarations of an object differ, its section has the fields of all.
    known.declared.push(...declared.fields!().filter(({ name }) => !known.declared.some((each) => each.name === name)))
    this.#sections.set(title, known)
    return `[${title}](#${anchor(title)})`
  }

  /** The sections that the tables so far link to, directly or not. */
  sections(heading: string): string[] {
    const render = () =>
      Array.from(this.#sections, ([title, { declared, fields }]) => [
        `${heading} ${title}`,
        this.table(title, declared, fields),
      ])
    // The first pass finds further sections and fields.
    render()
    return render().flat()
  }

  rows(what: string, prefix: string, declared: readonly DeclaredField[], fields: Descriptions): Row[] {
    const byName = new Map(declared.map((field) => [normalized(field.name), field]))
    const names = new Set(Object.keys(fields).map(normalized))
    const missing = declared.filter(({ name }) => !names.has(normalized(name))).map(({ name }) => prefix + name)
    if (missing.length > 0) throw undescribed(what, missing.join(', '))
    const respelled = (text: string) =>
      text.replace(/`([A-Z]\w*)`/g, (all, name: string) => code(byName.get(normalized(name))?.name ?? all.slice(1, -1)))

    return Object.entries(fields).flatMap(([name, entry]): Row[] => {
      const [text, lazy] = typeof entry === 'string' ? [entry] : entry
      const field = byName.get(normalized(name))
      const id = `${name}: ${text}`
      described.set(id, described.get(id) === true || field !== undefined)
      if (field === undefined) return []
      if (!/^[^\n]{5,}\.$/.test(text)) throw new Error(`${what}: the description of ${name} must be one line of text`)
      const path = prefix + field.name
      const description = `${field.required ? 'Required. ' : ''}${respelled(text)}`
      const inner = typeof lazy === 'function' ? lazy() : lazy
      if (field.fields === undefined) return [[code(path), field.type, description]]
      if (inner === undefined) throw undescribed(what, `the fields of ${path}`)
      if (inner[TITLE] !== undefined) {
        return [[code(path), field.type.replace(/objects?/, this.link(field, inner)), description]]
      }
      const below = `${path}${field.type.startsWith('list') ? '[]' : field.type.startsWith('map') ? '.NAME' : ''}.`
      const innerRows = this.rows(what, below, field.fields(), inner)
      return [[code(path), field.type, description], ...(inner[IS_REPEATED] ? [] : innerRows)]
    })
  }
}

export function undescribed(what: string, missing: string): Error {
  return new Error(`${what}: no description of ${missing}: add it in scripts/reference/descriptions`)
}
