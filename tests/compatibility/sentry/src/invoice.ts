// Four bugs. Each shows a name that a source map does not restore.
type Line = { price?: { net: number } };

class EmptyInvoice extends Error {}

export class Invoice {
  constructor(private lines: Line[]) {}

  total(): number {
    return this.lines.reduce((sum, line) => sum + line.price!.net, 0);
  }
}

export function check(id: number) {
  throw new EmptyInvoice(`invoice ${id} is empty`);
}

export async function send(id: number) {
  await null;
  try {
    check(id);
  } catch (cause) {
    throw new Error(`invoice ${id} was not sent`, { cause });
  }
}

export function settle(order: any) {
  return order.pay();
}
