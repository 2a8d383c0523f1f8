/**
 * Recognizes the zero values that Go clients send for unset fields. Newer clients send fields that are unknown here:
 * those must be ignored if unset, and must not be dropped silently if set.
 */
import { JsonNumber } from './values.ts'

/**
 * Objects with more fields or deeper nesting than this are never treated as unset, which bounds the cost of the check.
 */
const FIELDS_MAX = 64
const DEPTH_MAX = 4

/** @param value a parsed JSON value, or the plain value converted from one */
export function isZeroValue(value: unknown, depth = 0): boolean {
  if (typeof value !== 'object') return value === false || value === '' || value === 0 || value === undefined
  if (value === null) return true
  if (value instanceof JsonNumber) return Number(value.text) === 0
  if (Array.isArray(value)) return value.length === 0
  const fields = value instanceof Map ? [...value.values()] : Object.values(value)
  return fields.length <= FIELDS_MAX && depth < DEPTH_MAX && fields.every((field) => isZeroValue(field, depth + 1))
}
