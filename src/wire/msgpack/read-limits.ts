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
}
