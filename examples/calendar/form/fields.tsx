interface FieldProps {
  readonly label: string;
  readonly value: string | undefined;
  readonly onChange: (value: string) => void;
}

type InputType =
  { readonly type?: 'text' } | { readonly type: 'number' } | { readonly type: 'date' | 'datetime-local' };

interface InputProps extends FieldProps {
  readonly required?: boolean;
  readonly readOnly?: boolean;
  readonly placeholder?: string;
  readonly min?: string;
  readonly max?: string;
}

export function Input({ label, value = '', onChange, ...others }: InputProps & InputType) {
  return (
    <label>
      {label}
      <input {...others} value={value} onInput={({ currentTarget }) => onChange(currentTarget.value)} />
    </label>
  );
}

interface ChoiceProps extends FieldProps {
  readonly options: Iterable<readonly [value: string, text: string]>;
}

export function Choice({ label, value = '', options, onChange }: ChoiceProps) {
  return (
    <label>
      {label}
      <select value={value} onChange={({ currentTarget }) => onChange(currentTarget.value)}>
        {[...new Map(options)].map(([each, text]) => (
          <option key={each} value={each}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}
