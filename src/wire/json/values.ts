/** The untyped JSON values that the parser produces (json/parse.ts). */

/** A number with its source text. */
export class JsonNumber {
  readonly text: string
  constructor(text: string) {
    this.text = text
  }
}

/** Objects are `Map`s, so that keys such as `__proto__` need no special handling. */
export type Json = null | boolean | string | JsonNumber | Json[] | JsonObject
export type JsonObject = Map<string, Json>
