/** Joins the zero values of a message's fields into one function, which starts the reading of every message. */
import { declareShape } from '../../base/data/fast-shape.ts'

type ZeroFields = Record<string, { zero(): unknown }>

export function messageZero(fields: ZeroFields): () => object {
  const names = Object.keys(fields)
  try {
    return compile(fields, names)
  } catch (error) {
    // An embedding program may run with --disallow-code-generation-from-strings.
    if (!(error instanceof EvalError)) throw error
    declareShape(names)
    return () => {
      const out: Record<string, unknown> = {}
      for (const name of names) out[name] = fields[name]!.zero()
      return out
    }
  }
}

/**
 * Generates an object literal, which is allocated at once. A loop would change the object's shape for every field. The
 * source contains only the names of field tables, never data.
 */
function compile(fields: ZeroFields, names: string[]): () => object {
  const source = `
    ${names.map((name, i) => `const field${i} = fields[${JSON.stringify(name)}]`).join('\n')}
    return () => ({ ${names.map((name, i) => `${JSON.stringify(name)}: field${i}.zero()`).join(', ')} })`
  return new Function('fields', source)(fields)
}
