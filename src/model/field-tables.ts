/**
 * Operations on field tables (fields.ts): deriving one table from another, equality, and compile-time completeness
 * checks.
 */
import { deepEqual } from '../base/data/deep-equal.ts'
import { type Field, type FieldTable, type Sparse, sparse, type Values } from './fields.ts'

/** In a `view`: take the field as it is. */
export const keep = 'keep'
/** In a `view`: leave the field out. */
export const drop = 'drop'

type Choice = Field | typeof keep | typeof drop

type View<F, S> = {
  [K in keyof S as S[K] extends typeof drop ? never : K]: S[K] extends typeof keep ? F[K & keyof F] : S[K]
}

/**
 * Derives from `base` the field table of another Go struct for the same data, with its own field order and omissions.
 * `choices` must mention every field of `base`, so a new field does not compile until each view keeps, drops or
 * redefines it. `choices` may also add fields.
 */
export function view<F extends FieldTable, const S extends Record<string, Choice>>(
  base: F,
  choices: S & Record<keyof NoInfer<F>, Choice>,
): View<F, S> {
  const kept = Object.entries<Choice>(choices).filter(([, choice]) => choice !== drop)
  return Object.fromEntries(kept.map(([name, choice]) => [name, choice === keep ? base[name] : choice])) as View<F, S>
}

export function omit<F extends FieldTable, K extends keyof F & string>(fields: F, ...names: K[]): Omit<F, K> {
  return Object.fromEntries(Object.entries(fields).filter(([name]) => !names.includes(name as K))) as Omit<F, K>
}

export function allSparse<F extends FieldTable>(fields: F): { [K in keyof F]: F[K] & Sparse } {
  const entries = Object.entries(fields).map(([name, field]) => [name, sparse(field)])
  return Object.fromEntries(entries)
}

export function prefixed<P extends string, F extends FieldTable>(
  prefix: P,
  fields: F,
): { [K in keyof F & string as `${P}${K}`]: F[K] } {
  const entries = Object.entries(fields).map(([name, field]) => [prefix + name, field])
  return Object.fromEntries(entries)
}

export type Equal<T> = (a: T, b: T) => boolean

/**
 * Returns an equality function that compares every field of a table. To ignore fields, remove them with `omit` first.
 * @param overrides custom comparisons, by field name
 * @param equal the comparison for all other fields
 */
export function equalityOf<F extends FieldTable>(
  fields: F,
  overrides: { readonly [K in keyof Values<F>]?: Equal<Values<F>[K]> } = {},
  equal: Equal<unknown> = deepEqual,
): Equal<Values<F>> {
  const custom = overrides as Record<string, Equal<unknown> | undefined>
  const slots = Object.keys(fields).map((name) => ({ name, same: custom[name] ?? equal }))
  return (a, b) => {
    for (const { name, same } of slots) {
      const left = (a as Record<string, unknown>)[name]
      const right = (b as Record<string, unknown>)[name]
      if (left !== right && !same(left, right)) return false
    }
    return true
  }
}

/**
 * For hand-written code that must cover a table: compiles only if `Handled` has every key of `T`, and otherwise names
 * the missing keys. Use as `true satisfies Covers<T, Handled>`.
 */
export type Covers<T, Handled extends PropertyKey> = [Exclude<keyof T, Handled | 'others'>] extends [never]
  ? true
  : { missing: Exclude<keyof T, Handled | 'others'> }
