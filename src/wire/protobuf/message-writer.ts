/** Joins the writers of a message's fields into one function. */
import type { Write, Writer } from './writer.ts'

export interface FieldWriter {
  /** The property to write. Without it, `write` gets the whole object. */
  name?: string
  /** If set, `write` is not called for this value and for undefined. */
  omits?: unknown
  write(w: Writer, value: unknown): void
}

/** @param fields in the order of writing */
export function messageWriter(fields: readonly FieldWriter[]): Write<object> {
  try {
    return compile(fields)
  } catch (error) {
    // An embedding program may run with --disallow-code-generation-from-strings.
    if (!(error instanceof EvalError)) throw error
    return (w, row) => {
      for (const { name, write } of fields) write(w, name === undefined ? row : row[name as keyof object])
    }
  }
}

/**
 * Generates one statement per field. Most fields of most rows are zero, and a loop would spend a megamorphic access and
 * a call on each. The source contains only the names of field tables, never data.
 */
function compile(fields: readonly FieldWriter[]): Write<object> {
  const statements = fields.map(({ name, omits }, i) => {
    const condition = omits === undefined ? '' : `if (value !== undefined && value !== omits${i})`
    return `value = row${name === undefined ? '' : `[${JSON.stringify(name)}]`}; ${condition} write${i}(w, value)`
  })
  const source = `
    ${fields.map((_, i) => `const { omits: omits${i}, write: write${i} } = fields[${i}]`).join('\n')}
    return (w, row) => {
      let value
      ${statements.join('\n')}
    }`
  return new Function('fields', source)(fields)
}
