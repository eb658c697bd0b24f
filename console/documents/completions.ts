/** The texts that a field offers while a person types names of fields. Each one replaces the whole text. */

const operators =
  '$eq $ne $gt $gte $lt $lte $in $nin $exists $beginsWith $regex $elemMatch $all $size $type $and $or $not'.split(' ');

/** For a selector that is empty, or ends in the name of a member. */
export function selectorCompletions(text: string, fields: readonly string[]): readonly string[] {
  const [, before, begun = ''] = /^(.*[{,]\s*)(?:"([^"]*))?$/.exec(text || '{') ?? [];
  if (before === undefined) return [];
  const names = /:\s*\{\s*$/.test(before) ? [...operators, ...fields] : [...fields, ...operators];
  return names.filter((name) => name.startsWith(begun)).map((name) => `${before}${JSON.stringify(name)}: `);
}

export function fieldsInList(text: string): readonly string[] {
  return text
    .split(',')
    .map((field) => field.trim())
    .filter(Boolean);
}

/** For a list with commas. */
export function listCompletions(text: string, fields: readonly string[]): readonly string[] {
  const [, before = '', begun = ''] = /^(.*,\s*)?(.*)$/.exec(text) ?? [];
  const named = fieldsInList(before);
  return fields.filter((field) => field.startsWith(begun) && !named.includes(field)).map((field) => before + field);
}
