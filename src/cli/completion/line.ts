/** Splits a partial command line into words like a shell, without expansions. */

export interface PartialLine {
  /** The completed words, including the program name. */
  words: string[]
  /** The word being typed; "" after a space. */
  word: string
}

export function splitLine(line: string): PartialLine {
  const words: string[] = []
  let word = ''
  let hasQuotes = false
  let quote = ''
  for (let at = 0; at < line.length; at++) {
    const char = line[at]!
    if (quote === "'" ? char === "'" : char === quote) quote = ''
    else if (quote === "'") word += char
    else if (char === '\\' && at + 1 < line.length) word += line[++at]
    else if (quote !== '') word += char
    else if (char === '"' || char === "'") {
      quote = char
      hasQuotes = true
    } else if (/\s/.test(char)) {
      if (hasQuotes || word !== '') words.push(word)
      word = ''
      hasQuotes = false
    } else word += char
  }
  return { words, word }
}

/** Escapes shell metacharacters with backslashes. */
export function asShellWord(text: string): string {
  return text.replace(/[^\w@%+=:,./\p{L}\p{N}-]/gu, (char) => `\\${char}`)
}
