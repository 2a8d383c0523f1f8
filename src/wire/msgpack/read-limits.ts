/** What a reader of one request may decode. */

export interface Allowance {
  /** Maximum depth of an untyped value. */
  readonly nesting: number
  readonly values: number
  /** Of one string, and of all together. */
  readonly textBytes: number
  readonly allTextBytes: number
  /** Any map may have `freeKeys`, and all together `extraKeys` more. */
  readonly freeKeys: number
  readonly extraKeys: number
}

/** More than any message has, and still a small integer to V8. */
const UNCOUNTED = 2 ** 30 - 1

/** Limits for decoding one request. They are used up, also by the readers of values that it embeds as bytes. */
export class ReadLimits {
  readonly allowance: Allowance
  /** How many more list elements and map entries may be read or skipped. */
  elements: number
  /** How many more struct fields may be allocated, including those that the input omits. */
  fields: number
  allTextBytes: number
  extraKeys: number

  constructor(allowance: Allowance) {
    this.allowance = allowance
    this.elements = allowance.values
    this.fields = allowance.values
    this.allTextBytes = allowance.allTextBytes
    this.extraKeys = allowance.extraKeys
  }

  /** Stops counting, for input that is read a second time. @returns a function that continues the count */
  suspend(): () => void {
    const { elements, fields, allTextBytes, extraKeys } = this
    const all = UNCOUNTED
    Object.assign(this, { elements: all, fields: all, allTextBytes: all, extraKeys: all })
    return () => void Object.assign(this, { elements, fields, allTextBytes, extraKeys })
  }
}
