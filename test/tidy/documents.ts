/** Compares the documents with the code: tables of codes, limits and frame kinds cell by cell, and the names of files. */

/** The rows of the table whose first header cell is `firstHeader`, cells without back-ticks; undefined without such a table. */
export function tableRows(markdown: string, firstHeader: string): string[][] | undefined {
  const lines = markdown.split('\n')
  const header = lines.findIndex((line) => cellsOf(line)[0] === firstHeader)
  if (header < 0) return undefined
  const rows: string[][] = []
  for (const line of lines.slice(header + 2)) {
    if (!line.startsWith('|')) break
    rows.push(cellsOf(line))
  }
  return rows
}

function cellsOf(line: string): string[] {
  if (!line.startsWith('|')) return []
  // A cell may contain a bar, written as \|.
  return line
    .split(/(?<!\\)\|/)
    .slice(1, -1)
    .map((cell) => cell.trim().replaceAll('`', '').replaceAll('\\|', '|'))
}

/** Returns the differences between a document's table and the code. `expected` maps a first cell to the cells after it. */
export function checkTable(
  markdown: string,
  firstHeader: string,
  expected: Readonly<Record<string, readonly string[]>>,
): string[] {
  const rows = tableRows(markdown, firstHeader)
  if (rows === undefined) return [`there is no table headed '${firstHeader}'`]
  const problems: string[] = []
  const documented = new Set<string>()
  for (const [name, ...cells] of rows) {
    documented.add(name!)
    const expectedCells = expected[name!]
    if (expectedCells === undefined) problems.push(`'${name}' is in the table but not in the code`)
    else {
      expectedCells.forEach((value, i) => {
        if (cells[i] !== value) problems.push(`${name}: the table says '${cells[i]}', the code '${value}'`)
      })
    }
  }
  for (const name of Object.keys(expected)) if (!documented.has(name)) problems.push(`'${name}' is not in the table`)
  return problems
}

const UNITS: Readonly<Record<string, number>> = {
  '': 1,
  bytes: 1,
  characters: 1,
  KiB: 1024,
  MiB: 1024 ** 2,
  GiB: 1024 ** 3,
  ms: 1,
  minutes: 60_000,
  day: 86_400_000,
  days: 86_400_000,
}

/** Converts a text such as `16 MiB + 64 KiB` or `7 days` to bytes or milliseconds. Returns NaN for any other text. */
function quantityOf(text: string): number {
  const terms = text.split(' + ').map((term) => {
    const [, number, unit] = /^([\d,]+) ?(\w*)$/.exec(term) ?? []
    return Number(number?.replaceAll(',', '')) * (UNITS[unit!] ?? Number.NaN)
  })
  return terms.reduce((sum, term) => sum + term)
}

/**
 * Returns the differences between a document's limits and the code. It reads all tables whose last column is headed
 * `Constant`, and whose second column has the value. A constant may stand in several rows, and a row may have none.
 */
export function checkLimits(markdown: string, limits: Readonly<Record<string, number>>): string[] {
  const tables = markdown.split('\n\n').map((block) => block.split('\n').map(cellsOf))
  const rows = tables.flatMap(([header, , ...body]) => (header!.at(-1) === 'Constant' ? body : []))
  const problems: string[] = []
  const undocumented = new Set(Object.keys(limits))
  for (const row of rows) {
    const [name, value] = [row.at(-1), row[1]!]
    if (!name) continue
    undocumented.delete(name)
    if (!(name in limits)) problems.push(`'${name}' is in a table but not in the code`)
    else if (quantityOf(value) !== limits[name]) {
      problems.push(`${name}: the table says '${value}', the code ${limits[name]}`)
    }
  }
  return [...problems, ...[...undocumented].map((name) => `'${name}' is in no table`)]
}

/** Returns the targets of a document's links as written, without their anchors. */
export function linkTargets(markdown: string): string[] {
  return [...markdown.matchAll(/\]\(([^)#]+)/g)].map(([, target]) => target!)
}

/** Returns the files that a document links to, but that do not exist. `folder` is the document's own. */
export function checkLinks(markdown: string, folder: string, exists: (file: string) => boolean): string[] {
  const problems: string[] = []
  const join = (file: string) => new URL(file, `file:///${folder === '' ? '' : `${folder}/`}`).pathname.slice(1)
  for (const [, target] of markdown.matchAll(/\]\((?![a-z]+:|#)([^)#\s]+)[^)]*\)/g)) {
    if (!exists(join(target!))) problems.push(`a link to ${target}, which does not exist`)
  }
  return problems
}

/** Like `checkLinks`, and also for the files that the document names in back-ticks. */
export function checkPaths(markdown: string, folder: string, exists: (file: string) => boolean): string[] {
  const problems = checkLinks(markdown, folder, exists)
  const named = /`((?:raft|wire|client|node|test|bench|examples|scripts|docs|jepsen-lite|\.ci)\/[\w./-]*)`/g
  for (const [, file] of markdown.matchAll(named)) {
    if (!exists(file!)) problems.push(`${file} is named, but does not exist`)
  }
  return problems
}

/**
 * Returns links to headings that do not exist. `read` gets the path of another document from this document's folder and
 * returns its text, or undefined if it is not a document.
 */
export function checkAnchors(markdown: string, read: (file: string) => string | undefined): string[] {
  const problems: string[] = []
  const anchorsByFile = new Map<string, ReadonlySet<string> | undefined>()
  for (const [, file = '', anchor] of markdown.matchAll(/\]\((?![a-z]+:)([^)#\s]*)#([^)\s]+)\)/g)) {
    if (!anchorsByFile.has(file)) {
      const target = file === '' ? markdown : read(file)
      anchorsByFile.set(file, target === undefined ? undefined : anchorsOf(target))
    }
    if (anchorsByFile.get(file)?.has(anchor!) === false)
      problems.push(`a link to ${file}#${anchor}: there is no such heading`)
  }
  return problems
}

/** GitHub's anchors for headings: lower case, without punctuation, with hyphens for spaces. Duplicates are numbered. */
function anchorsOf(markdown: string): ReadonlySet<string> {
  const text = markdown.replaceAll(/^```.*?^```$/gms, '')
  const headings = [...text.matchAll(/^#+ (.*)$/gm)].map(([, heading]) => heading!)
  const anchors = new Set<string>()
  for (const heading of headings) {
    const slug = heading
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
      .replaceAll(' ', '-')
    let anchor = slug
    for (let i = 1; anchors.has(anchor); i++) anchor = `${slug}-${i}`
    anchors.add(anchor)
  }
  return anchors
}

/**
 * Returns messages that a document quotes but no source contains. A quote is three or more plain words in back-ticks;
 * `…` stands for the parts that vary.
 */
export function checkQuotes(markdown: string, sources: Iterable<{ readonly text: string }>): string[] {
  const texts = [...sources].map(onOneLine)
  const prose = markdown.replaceAll(/^ *```.*?^ *```$/gms, '').replaceAll(/\s+/g, ' ')
  const quotes = [...prose.matchAll(/`([A-Za-z…][A-Za-z ,:;'…-]*)`/g)].map(([, quote]) => quote!)
  const fragments = quotes.filter((quote) => !quote.startsWith('meshmq ')).flatMap((quote) => quote.split('…'))
  const parts = fragments.map((part) => part.trim()).filter((part) => part.split(' ').length >= 3)
  return parts
    .filter((part) => !texts.some((text) => text.includes(part)))
    .map((part) => `'${part}' is quoted, but no source contains it`)
}

/** A call that logs a warning or an error, with a literal as its message. */
const LOG_CALL = /(?:logger\.error|\bwarn)\(\s*(['"`])((?:(?!\1).)+)\1/g

/** Returns the logged messages of which the document quotes no phrase. */
export function checkLogMessages(markdown: string, sources: Iterable<{ readonly text: string }>): string[] {
  const fragments = [...markdown.matchAll(/`([^`\n]+)`/g)].flatMap(([, quote]) => quote!.split('…'))
  const phrases = fragments.map((part) => part.trim()).filter((part) => part.includes(' '))
  const messages = [...sources].flatMap(({ text }) => [...text.matchAll(LOG_CALL)].map(([, , message]) => message!))
  return messages.filter((message) => !phrases.some((phrase) => message.includes(phrase)))
}

/** A cache: each document is compared with all sources. */
const knownLines = new WeakMap<object, string>()

function onOneLine(source: { readonly text: string }): string {
  if (!knownLines.has(source)) knownLines.set(source, source.text.replaceAll(/\s+/g, ' '))
  return knownLines.get(source)!
}
