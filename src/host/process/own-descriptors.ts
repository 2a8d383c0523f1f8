/** The files that the loader of the built command opens before inheritance.ts can look for inherited descriptors. */

/** The loader has its own copy of this module, so the record is global. */
const RECORD = Symbol.for('proconsul.own-descriptors')

export function ownDescriptors(): readonly number[] {
  return Reflect.get(globalThis, RECORD) ?? []
}

/** Keeps the descriptor from being passed on to the programs that this process starts. */
export function withholdDescriptor(fd: number): void {
  Reflect.set(globalThis, RECORD, [...ownDescriptors(), fd])
}
