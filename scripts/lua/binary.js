/** Reads and writes the parts of WebAssembly's binary format that rewrite.js needs. Bytes are nested arrays of numbers. */

export const I32 = 0x7f
export const F64 = 0x7c
export const EMPTY = 0x40

export const opcodes = {
  ...{ unreachable: 0x00, block: 0x02, loop: 0x03, if: 0x04, end: 0x0b, br: 0x0c, br_if: 0x0d, br_table: 0x0e },
  ...{ return: 0x0f, call: 0x10, call_indirect: 0x11, drop: 0x1a, select: 0x1b },
  ...{ 'local.get': 0x20, 'local.tee': 0x22, 'global.get': 0x23, 'global.set': 0x24 },
  ...{ 'i32.load8_u': 0x2d, 'i32.store': 0x36, 'i64.store': 0x37, 'i32.store16': 0x3b },
  ...{ 'i32.const': 0x41, 'i64.const': 0x42, 'f32.const': 0x43, 'f64.const': 0x44 },
  ...{ 'i32.eq': 0x46, 'i32.lt_s': 0x48, 'i32.add': 0x6a, 'i32.sub': 0x6b, 'i32.and': 0x71, 'i32.shr_u': 0x76 },
  ...{ 'f64.eq': 0x61, 'f64.lt': 0x63, 'f64.ceil': 0x9b, 'f64.mul': 0xa2, 'f64.div': 0xa3, 'f64.max': 0xa5 },
  ...{ 'i32.trunc_f64_s': 0xaa, 'f64.convert_i32_u': 0xb8, 'f64.reinterpret_i64': 0xbf },
  ...{ 'i32.trunc_sat_f64_s': [0xfc, 2], 'i64.trunc_sat_f64_s': [0xfc, 6], 'i64.trunc_sat_f64_u': [0xfc, 7] },
  'memory.copy': [0xfc, 10, 0, 0],
}

export class Reader {
  at = 0

  constructor(bytes) {
    this.bytes = bytes
  }

  get isDone() {
    return this.at >= this.bytes.length
  }

  take(length) {
    this.at += length
    return this.bytes.subarray(this.at - length, this.at)
  }

  /** Reads an unsigned LEB128 number. */
  number() {
    const byte = this.bytes[this.at++]
    return byte < 128 ? byte : byte - 128 + 128 * this.number()
  }

  sized() {
    return this.take(this.number())
  }

  vector(readItem) {
    return Array.from({ length: this.number() }, () => readItem(this))
  }

  /** Returns the bytes of the next instruction. Throws for one that is newer than the input's compiler. */
  instruction() {
    const start = this.at
    const opcode = this.bytes[this.at++]
    const isIn = (first, last) => opcode >= first && opcode <= last
    if (isIn(0x06, 0x0a) || isIn(0x12, 0x19) || opcode > 0xc4) throw new Error(`unknown opcode ${opcode}`)
    if (opcode === opcodes.br_table) this.vector(() => this.number())
    if (opcode === opcodes['f32.const']) this.take(4)
    if (opcode === opcodes['f64.const']) this.take(8)
    // Loads and stores have two operands. Blocks, branches, calls, variables and integer constants have one.
    if (opcode === opcodes.call_indirect || isIn(0x28, 0x3e)) this.number()
    if (isIn(0x02, 0x04) || isIn(0x0c, 0x0e) || isIn(0x10, 0x11) || isIn(0x20, 0x42)) this.number()
    return [...this.bytes.subarray(start, this.at)]
  }
}

export function unsigned(value) {
  return value < 128 ? [value] : [(value & 127) | 128, ...unsigned(value >>> 7)]
}

function signed(value) {
  const low = Number(value & 127n)
  return value >= -64n && value < 64n ? [low] : [low | 128, ...signed(value >> 7n)]
}

export function vector(items) {
  return [unsigned(items.length), items]
}

export function sized(bytes) {
  return vector([...bytes].flat(Infinity))
}

/**
 * Assembles instructions that are separated by semicolons or lines, and returns the bytes of each. Operands are as in
 * the binary format, so a load or store has its alignment and its offset.
 */
export function assemble(text) {
  return (text.match(/[^;\s][^;\n]*/g) ?? []).map((line) => {
    const [name, ...operands] = line.trim().split(' ')
    if (!(name in opcodes)) throw new Error(`unknown instruction ${name}`)
    return [opcodes[name], name === 'if' ? EMPTY : operands.map((operand) => encodeOperand(name, operand))].flat(2)
  })
}

function encodeOperand(name, operand) {
  if (name !== 'f64.const') return name.endsWith('.const') ? signed(BigInt(operand)) : unsigned(Number(operand))
  const bytes = Buffer.alloc(8)
  bytes.writeDoubleLE(Number(operand))
  return [...bytes]
}
