import { useId } from 'preact/hooks';

interface ChoiceProps<T> {
  readonly label: string;
  readonly options: readonly T[];
  readonly value: T;
  readonly text?: (option: T) => string;
  readonly onChange: (option: T) => void;
}

/** A list to choose from. It also offers the present value, which a script or a link may have set. */
export function Choice<T>({ label, options, value, text = String, onChange }: ChoiceProps<T>) {
  const id = useId();
  const all = [...new Set([...options, value])];
  return (
    <div class="lab-field">
      <label for={id}>{label}</label>
      <select
        id={id}
        value={String(value)}
        onChange={({ currentTarget }) => onChange(all[currentTarget.selectedIndex]!)}
      >
        {all.map((option) => (
          <option key={option} value={String(option)}>
            {text(option)}
          </option>
        ))}
      </select>
    </div>
  );
}
