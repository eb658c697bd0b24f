import type { LucideIcon } from 'lucide-preact';
import type { ButtonHTMLAttributes } from 'preact';

interface IconButtonProps extends ButtonHTMLAttributes<HTMLButtonElement> {
  readonly icon: LucideIcon;
  readonly label: string;
}

export function IconButton({ icon: Icon, label, ...others }: IconButtonProps) {
  return (
    <button type="button" class="icon" aria-label={label} title={label} {...others}>
      <Icon aria-hidden="true" />
    </button>
  );
}
