/** A well-formed filter that does not fit the fields, or has an invalid or too expensive pattern. */
export class FilterError extends Error {
  override name = 'FilterError'
}
