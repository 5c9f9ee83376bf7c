/**
 * A table that needs no JavaScript object per row. The rows are stored in pages of typed arrays, which the garbage
 * collector does not scan. A page is freed when its last row is removed. A snapshot shares the pages (copy on write).
 * The row number 0 means "no row".
 *
 * A table has columns of 32-bit integers, columns of numbers, and one column of references. Each kind is numbered from
 * 0. A column of numbers takes memory only in the pages where it has a value other than 0, so it suits values that most
 * rows lack.
 */

const PAGE_BITS = 10
export const PAGE_ROWS = 2 ** PAGE_BITS
const AT_MASK = PAGE_ROWS - 1
/** The first page begins with this many rows and doubles, since most tables are small. */
const ROWS_MIN = 4

class TablePage<T> {
  readonly integers: Int32Array
  readonly numbers: (Float64Array | undefined)[] = []
  /** The reference column: one value for each row of the page. Undefined marks a free row. */
  readonly references: (T | undefined)[]
  size = 0
  /** The first position in the page that has never held a row. */
  end = 0
  /** The head of the page's free list, or -1. The first integer of a free row is the position of the next free row. */
  free = -1
  /** True while a snapshot may read the page, so the page must be copied before it is changed. */
  isShared = false

  constructor(rows: number, width: number) {
    this.integers = new Int32Array(rows * width)
    this.references = new Array(rows)
  }

  copy(rows: number, width: number): TablePage<T> {
    const copy = new TablePage<T>(rows, width)
    copy.integers.set(this.integers)
    for (const [column, numbers] of this.numbers.entries()) {
      if (numbers === undefined) continue
      copy.numbers[column] = new Float64Array(rows)
      copy.numbers[column].set(numbers)
    }
    for (let at = 0; at < this.end; at++) copy.references[at] = this.references[at]
    copy.size = this.size
    copy.end = this.end
    copy.free = this.free
    return copy
  }
}

export class PagedTable<T> {
  /** The number of integer columns in each row of the table. */
  readonly #width: number
  readonly #pages: (TablePage<T> | undefined)[]
  /**
   * The numbers of the pages that have room for rows, including freed pages. A new row goes to the last page in this
   * list.
   */
  readonly #open: number[] = []

  constructor(width: number, pages: (TablePage<T> | undefined)[] = []) {
    this.#width = width
    this.#pages = pages
  }

  get pageCount(): number {
    return this.#pages.length
  }

  sizeOfPage(page: number): number {
    return this.#pages[page]?.size ?? 0
  }

  integer(row: number, column: number): number {
    return this.#pages[row >>> PAGE_BITS]!.integers[(row & AT_MASK) * this.#width + column]!
  }

  setInteger(row: number, column: number, value: number): void {
    this.#writable(row).integers[(row & AT_MASK) * this.#width + column] = value
  }

  number(row: number, column: number): number {
    const numbers = this.#pages[row >>> PAGE_BITS]!.numbers[column]
    return numbers === undefined ? 0 : numbers[row & AT_MASK]!
  }

  setNumber(row: number, column: number, value: number): void {
    if (value === this.number(row, column)) return
    const page = this.#writable(row)
    page.numbers[column] ??= new Float64Array(page.references.length)
    page.numbers[column][row & AT_MASK] = value
  }

  /** Returns the object that the row refers to, or undefined if the row is not in use. */
  reference(row: number): T | undefined {
    return this.#pages[row >>> PAGE_BITS]?.references[row & AT_MASK]
  }

  /** Adds a row whose integers and numbers are 0, and returns it. */
  add(reference: T): number {
    if (this.#open.length === 0) this.#open.push(this.#pages.length)
    const number = this.#open[this.#open.length - 1]!
    const page = this.#withRoom(number)
    const at = page.free < 0 ? page.end++ : page.free
    if (at === page.free) {
      page.free = page.integers[at * this.#width]!
      for (let column = 0; column < this.#width; column++) page.integers[at * this.#width + column] = 0
      for (const numbers of page.numbers) if (numbers !== undefined) numbers[at] = 0
    }
    page.references[at] = reference
    page.size++
    if (isFull(page)) this.#open.pop()
    return number * PAGE_ROWS + at
  }

  remove(row: number): void {
    const page = this.#writable(row)
    const number = row >>> PAGE_BITS
    const current = this.#open[this.#open.length - 1]
    if (isFull(page)) {
      if (current !== undefined && this.sizeOfPage(current) === 0) this.#pages[current] = undefined
      this.#open.push(number)
    }
    page.references[row & AT_MASK] = undefined
    page.integers[(row & AT_MASK) * this.#width] = page.free
    page.free = row & AT_MASK
    // Free the page if it is empty. Keep it if the next new row would go there, so that repeatedly adding and removing
    // one row does not allocate a page each time.
    if (--page.size === 0 && number !== current) this.#pages[number] = undefined
  }

  /** Returns a table for reading, which later changes of this one do not affect. */
  snapshot(): PagedTable<T> {
    for (const page of this.#pages) if (page !== undefined) page.isShared = true
    return new PagedTable(this.#width, this.#pages.slice())
  }

  #withRoom(number: number): TablePage<T> {
    let page = this.#pages[number]
    if (page === undefined) {
      page = new TablePage<T>(number === 0 ? ROWS_MIN : PAGE_ROWS, this.#width)
      if (number === 0) page.end = 1
    } else if (page.free < 0 && page.end === page.references.length) page = page.copy(2 * page.end, this.#width)
    else return this.#writable(number * PAGE_ROWS)
    this.#pages[number] = page
    return page
  }

  #writable(row: number): TablePage<T> {
    const page = this.#pages[row >>> PAGE_BITS]!
    if (!page.isShared) return page
    const copy = page.copy(page.references.length, this.#width)
    this.#pages[row >>> PAGE_BITS] = copy
    return copy
  }
}

function isFull({ free, end }: TablePage<unknown>): boolean {
  return free < 0 && end === PAGE_ROWS
}
